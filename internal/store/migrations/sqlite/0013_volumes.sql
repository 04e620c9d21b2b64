-- Volumes, and the sandboxes of each create request id. Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS volume (
	name BLOB NOT NULL PRIMARY KEY,
	id TEXT NOT NULL,
	size_bytes INTEGER NOT NULL,
	host_id BLOB NOT NULL,
	sandbox_id TEXT NOT NULL,
	state TEXT NOT NULL,
	version INTEGER NOT NULL,
	created_us INTEGER NOT NULL,
	CONSTRAINT volume_state_valid CHECK (state IN ('unplaced', 'creating', 'ready', 'lost', 'deleting', 'gone'))
) STRICT;
CREATE INDEX IF NOT EXISTS volume_host ON volume (host_id);
CREATE INDEX IF NOT EXISTS volume_state ON volume (state);

CREATE TABLE IF NOT EXISTS sandbox_request (
	sandbox_id TEXT NOT NULL PRIMARY KEY,
	request_id BLOB NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS sandbox_request_id ON sandbox_request (request_id);
INSERT OR IGNORE INTO sandbox_request (sandbox_id, request_id) SELECT s.id, u.id FROM submission u JOIN sandbox s ON s.id = CAST(u.answer AS TEXT) WHERE u.holder = CAST('sandbox_create' AS BLOB);
