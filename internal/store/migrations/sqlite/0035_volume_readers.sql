-- The stored versions of volumes that sandboxes and snapshots mount read-only, and the size of replaced copies.

-- +goose Up
CREATE TABLE IF NOT EXISTS volume_reader (
	reader_id TEXT NOT NULL,
	manifest TEXT NOT NULL,
	PRIMARY KEY (reader_id, manifest)
) STRICT;
CREATE INDEX IF NOT EXISTS volume_reader_manifest ON volume_reader (manifest);

ALTER TABLE durable_manifest ADD COLUMN size_bytes INTEGER NOT NULL DEFAULT 0;
