-- The bytes that a durable copy shares with earlier ones of its family, and the versions of runsc in the object store.

-- +goose Up
ALTER TABLE durable_copy ADD COLUMN family TEXT NOT NULL DEFAULT '';
ALTER TABLE durable_copy ADD COLUMN stored_us INTEGER NOT NULL DEFAULT 0;
ALTER TABLE durable_copy ADD COLUMN shared_bytes INTEGER NOT NULL DEFAULT 0;
ALTER TABLE durable_copy ADD COLUMN bases TEXT NOT NULL DEFAULT '';
ALTER TABLE durable_copy ADD COLUMN recount INTEGER NOT NULL DEFAULT 0;
CREATE INDEX durable_copy_family ON durable_copy (family, stored_us);
CREATE INDEX durable_copy_recount ON durable_copy (recount);

CREATE TABLE IF NOT EXISTS stored_runtime (
	arch TEXT NOT NULL,
	version TEXT NOT NULL,
	sha256 TEXT NOT NULL,
	size_bytes INTEGER NOT NULL,
	PRIMARY KEY (arch, version)
) STRICT, WITHOUT ROWID;
