-- Uploads and cached build steps. ref is NULL while the data arrives, and while it awaits removal.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS template_upload (
	object_key VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	tenant VARBINARY(36) NOT NULL,
	ref VARCHAR(160) CHARACTER SET ascii COLLATE ascii_bin,
	sha256 VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	size_bytes BIGINT NOT NULL,
	used_us BIGINT NOT NULL,
	CONSTRAINT template_upload_ref_unique UNIQUE (tenant, ref),
	KEY template_upload_used (used_us)
) ENGINE=InnoDB;
