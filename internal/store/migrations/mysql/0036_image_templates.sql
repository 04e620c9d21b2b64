-- The templates that were built for creates from images, and when each was last used.

-- +goose Up
CREATE TABLE IF NOT EXISTS image_template (
	template_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	image_key VARBINARY(32) NOT NULL,
	used_us BIGINT NOT NULL,
	KEY image_template_key (image_key),
	KEY image_template_used (used_us)
) ENGINE=InnoDB;
