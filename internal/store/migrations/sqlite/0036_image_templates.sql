-- The templates that were built for creates from images, and when each was last used.

-- +goose Up
CREATE TABLE IF NOT EXISTS image_template (
	template_id TEXT NOT NULL PRIMARY KEY,
	image_key BLOB NOT NULL,
	used_us INTEGER NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS image_template_key ON image_template (image_key);
CREATE INDEX IF NOT EXISTS image_template_used ON image_template (used_us);
