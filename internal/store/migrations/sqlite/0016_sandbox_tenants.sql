-- Sandboxes, snapshots and volumes belong to a tenant, and running time is recorded.
-- The empty tenant is the operator's.

-- +goose Up
ALTER TABLE sandbox ADD COLUMN tenant BLOB NOT NULL DEFAULT x'';
ALTER TABLE sandbox ADD COLUMN running_since_us INTEGER NOT NULL DEFAULT 0;
ALTER TABLE sandbox ADD COLUMN ended_paused INTEGER NOT NULL DEFAULT 0;
CREATE INDEX sandbox_tenant ON sandbox (tenant, state, created_us, id);
UPDATE sandbox SET running_since_us = changed_us WHERE state IN ('running', 'pausing', 'rolling_back');

ALTER TABLE snapshot ADD COLUMN tenant BLOB NOT NULL DEFAULT x'';
CREATE INDEX snapshot_tenant ON snapshot (tenant, id);

CREATE TABLE volume_next (
	tenant BLOB NOT NULL DEFAULT x'',
	name BLOB NOT NULL,
	id TEXT NOT NULL,
	size_bytes INTEGER NOT NULL,
	host_id BLOB NOT NULL,
	sandbox_id TEXT NOT NULL,
	state TEXT NOT NULL,
	version INTEGER NOT NULL,
	created_us INTEGER NOT NULL,
	PRIMARY KEY (tenant, name),
	CONSTRAINT volume_state_valid CHECK (state IN ('unplaced', 'creating', 'ready', 'lost', 'deleting', 'gone'))
) STRICT;
INSERT INTO volume_next (name, id, size_bytes, host_id, sandbox_id, state, version, created_us) SELECT name, id, size_bytes, host_id, sandbox_id, state, version, created_us FROM volume;
DROP TABLE volume;
ALTER TABLE volume_next RENAME TO volume;
CREATE INDEX volume_host ON volume (host_id);
CREATE INDEX volume_state ON volume (state);

CREATE TABLE IF NOT EXISTS usage_interval (
	ended_us INTEGER NOT NULL,
	sandbox_id TEXT NOT NULL,
	started_us INTEGER NOT NULL,
	tenant BLOB NOT NULL,
	milli_cpu INTEGER NOT NULL,
	mem_bytes INTEGER NOT NULL,
	disk_bytes INTEGER NOT NULL,
	PRIMARY KEY (ended_us, sandbox_id)
) STRICT, WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS usage_interval_tenant ON usage_interval (tenant, ended_us);

CREATE TABLE IF NOT EXISTS quota_lock (
	tenant BLOB NOT NULL PRIMARY KEY
) STRICT;
