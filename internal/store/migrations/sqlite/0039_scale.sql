-- Counters, sums and indexes that keep requests and frequent tasks from reading all rows.

-- +goose Up
CREATE TABLE IF NOT EXISTS counter (
	tenant BLOB NOT NULL,
	name TEXT NOT NULL,
	objects INTEGER NOT NULL,
	milli_cpu INTEGER NOT NULL,
	mem_bytes INTEGER NOT NULL,
	disk_bytes INTEGER NOT NULL,
	PRIMARY KEY (tenant, name)
) STRICT, WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS sandbox_label (
	entry TEXT NOT NULL,
	sandbox_id TEXT NOT NULL,
	PRIMARY KEY (entry)
) STRICT, WITHOUT ROWID;

CREATE TABLE IF NOT EXISTS usage_hour (
	hour_us INTEGER NOT NULL,
	tenant BLOB NOT NULL,
	throughout INTEGER NOT NULL,
	seconds REAL NOT NULL,
	milli_cpu_seconds REAL NOT NULL,
	mem_byte_seconds REAL NOT NULL,
	disk_byte_seconds REAL NOT NULL,
	PRIMARY KEY (hour_us, tenant, throughout)
) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS usage_hour_tenant ON usage_hour (tenant, hour_us);

CREATE TABLE IF NOT EXISTS host_artifacts (
	host_id BLOB NOT NULL,
	list BLOB NOT NULL,
	PRIMARY KEY (host_id)
) STRICT;

ALTER TABLE installation ADD COLUMN counted_us INTEGER NOT NULL DEFAULT 0;
ALTER TABLE installation ADD COLUMN summed_us INTEGER NOT NULL DEFAULT 0;
ALTER TABLE host ADD COLUMN returned_us INTEGER NOT NULL DEFAULT 0;
ALTER TABLE sandbox ADD COLUMN timeout_set_us INTEGER NOT NULL DEFAULT 0;
ALTER TABLE host ADD COLUMN artifacts_digest TEXT NOT NULL DEFAULT '';

CREATE INDEX IF NOT EXISTS sandbox_due ON sandbox (state, expires_us);
CREATE INDEX IF NOT EXISTS sandbox_host_state ON sandbox (host_id, state, changed_us);
CREATE INDEX IF NOT EXISTS snapshot_due ON snapshot (state, expires_us);
CREATE INDEX IF NOT EXISTS snapshot_host_state ON snapshot (host_id, state, changed_us);
CREATE INDEX IF NOT EXISTS volume_id ON volume (id);
CREATE INDEX IF NOT EXISTS volume_sandbox ON volume (sandbox_id);
CREATE INDEX IF NOT EXISTS durable_copy_damage ON durable_copy (damage);
CREATE INDEX IF NOT EXISTS durable_copy_failures ON durable_copy (failures);
CREATE INDEX IF NOT EXISTS durable_manifest_changed ON durable_manifest (status, changed_us);
CREATE INDEX IF NOT EXISTS artifact_changed ON artifact (state, changed_us);
CREATE INDEX IF NOT EXISTS definition_changed ON definition (state, changed_us);
CREATE INDEX IF NOT EXISTS definition_superseded ON definition (superseded_us);
CREATE INDEX IF NOT EXISTS placement_created ON placement (created_us);
CREATE INDEX IF NOT EXISTS usage_interval_started ON usage_interval (started_us);
