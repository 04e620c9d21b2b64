-- The stored versions of volumes that sandboxes and snapshots mount read-only, and the size of replaced copies.

-- +goose Up
CREATE TABLE IF NOT EXISTS volume_reader (
	reader_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	manifest VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	PRIMARY KEY (reader_id, manifest),
	KEY volume_reader_manifest (manifest)
) ENGINE=InnoDB;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'durable_manifest' AND column_name = 'size_bytes') = 0, 'ALTER TABLE durable_manifest ADD COLUMN size_bytes BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;
