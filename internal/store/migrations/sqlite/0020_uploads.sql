-- Uploads and cached build steps. ref is NULL while the data arrives, and while it awaits removal.

-- +goose Up
CREATE TABLE IF NOT EXISTS template_upload (
	object_key TEXT NOT NULL PRIMARY KEY,
	tenant BLOB NOT NULL,
	ref TEXT,
	sha256 TEXT NOT NULL,
	size_bytes INTEGER NOT NULL,
	used_us INTEGER NOT NULL,
	CONSTRAINT template_upload_ref_unique UNIQUE (tenant, ref)
) STRICT;
CREATE INDEX IF NOT EXISTS template_upload_used ON template_upload (used_us);
