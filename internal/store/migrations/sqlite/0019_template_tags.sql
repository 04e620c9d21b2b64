-- Tags of templates. A row whose template is still being built takes effect when it is ready.

-- +goose Up
CREATE TABLE IF NOT EXISTS template_tag (
	tenant BLOB NOT NULL,
	name BLOB NOT NULL,
	tag BLOB NOT NULL,
	template_id TEXT NOT NULL,
	created_us INTEGER NOT NULL,
	PRIMARY KEY (tenant, name, tag, template_id)
) STRICT;
CREATE INDEX IF NOT EXISTS template_tag_template ON template_tag (template_id);
