-- Durable copies of saved state, the manifests in the object store, and data on hosts that do not hold it.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS durable_copy (
	id TEXT NOT NULL,
	kind TEXT NOT NULL,
	tenant BLOB NOT NULL,
	name BLOB NOT NULL,
	manifest TEXT NOT NULL,
	writer TEXT NOT NULL,
	generation INTEGER NOT NULL,
	as_of_us INTEGER NOT NULL,
	size_bytes INTEGER NOT NULL,
	with_memory INTEGER NOT NULL,
	artifact_id TEXT NOT NULL,
	needs BLOB NOT NULL,
	damage BLOB NOT NULL,
	error BLOB NOT NULL,
	failures INTEGER NOT NULL,
	retry_us INTEGER NOT NULL,
	PRIMARY KEY (id)
) STRICT;
CREATE INDEX IF NOT EXISTS durable_copy_writer ON durable_copy (writer);
CREATE INDEX IF NOT EXISTS durable_copy_tenant ON durable_copy (tenant);
CREATE INDEX IF NOT EXISTS durable_copy_artifact_id ON durable_copy (artifact_id);

CREATE TABLE IF NOT EXISTS durable_manifest (
	name TEXT NOT NULL,
	status TEXT NOT NULL,
	lock_name TEXT NOT NULL,
	changed_us INTEGER NOT NULL,
	PRIMARY KEY (name)
) STRICT;
CREATE INDEX IF NOT EXISTS durable_manifest_status ON durable_manifest (status);

CREATE TABLE IF NOT EXISTS durable_spare (
	id TEXT NOT NULL,
	host_id BLOB NOT NULL,
	kind TEXT NOT NULL,
	generation INTEGER NOT NULL,
	lock_name TEXT NOT NULL,
	used_us INTEGER NOT NULL,
	PRIMARY KEY (id, host_id)
) STRICT;
CREATE INDEX IF NOT EXISTS durable_spare_host_id ON durable_spare (host_id);
