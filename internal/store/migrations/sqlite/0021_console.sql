-- The console's sessions and login links, and how long each sandbox's create took.

-- +goose Up
CREATE TABLE IF NOT EXISTS console_token (
	digest BLOB NOT NULL PRIMARY KEY,
	kind TEXT NOT NULL,
	key_id TEXT NOT NULL,
	expires_us INTEGER NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS console_token_key ON console_token (key_id, kind, expires_us);
CREATE INDEX IF NOT EXISTS console_token_expires ON console_token (expires_us);

ALTER TABLE sandbox ADD COLUMN create_took_us INTEGER NOT NULL DEFAULT 0;
