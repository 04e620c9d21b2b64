-- The running control processes, the schema step up to which an upgrade was finalized, and deletes that a host has not confirmed.

-- +goose Up
CREATE TABLE IF NOT EXISTS process (
	id TEXT NOT NULL PRIMARY KEY,
	role TEXT NOT NULL,
	machine BLOB NOT NULL,
	version BLOB NOT NULL,
	heard_us INTEGER NOT NULL
) STRICT;

ALTER TABLE installation ADD COLUMN finalized_step INTEGER NOT NULL DEFAULT 0;
ALTER TABLE sandbox ADD COLUMN unconfirmed INTEGER NOT NULL DEFAULT 0;
