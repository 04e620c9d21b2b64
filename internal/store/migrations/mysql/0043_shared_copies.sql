-- The bytes that a durable copy shares with earlier ones of its family, and the versions of runsc in the object store.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'durable_copy' AND column_name = 'family') = 0, 'ALTER TABLE durable_copy ADD COLUMN family VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT '''', ADD COLUMN stored_us BIGINT NOT NULL DEFAULT 0, ADD COLUMN shared_bytes BIGINT NOT NULL DEFAULT 0, ADD COLUMN bases VARCHAR(260) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT '''', ADD COLUMN recount BIGINT NOT NULL DEFAULT 0, ADD KEY durable_copy_family (family, stored_us), ADD KEY durable_copy_recount (recount)', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

CREATE TABLE IF NOT EXISTS stored_runtime (
	arch VARCHAR(16) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	version VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	sha256 VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	size_bytes BIGINT NOT NULL,
	PRIMARY KEY (arch, version)
) ENGINE=InnoDB;
