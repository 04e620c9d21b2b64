-- Tags of templates. A row whose template is still being built takes effect when it is ready.

-- +goose Up
CREATE TABLE IF NOT EXISTS template_tag (
	tenant VARBINARY(36) NOT NULL,
	name VARBINARY(64) NOT NULL,
	tag VARBINARY(64) NOT NULL,
	template_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	created_us BIGINT NOT NULL,
	PRIMARY KEY (tenant, name, tag, template_id),
	KEY template_tag_template (template_id)
) ENGINE=InnoDB;
