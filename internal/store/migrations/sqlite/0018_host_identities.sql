-- The key of each host that uses TLS, and join tokens. Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS host_identity (
	host_id BLOB NOT NULL PRIMARY KEY,
	key_sha256 TEXT NOT NULL,
	revoked_us INTEGER NOT NULL
) STRICT;

CREATE TABLE IF NOT EXISTS join_token (
	sha256 TEXT NOT NULL PRIMARY KEY,
	host_id BLOB NOT NULL,
	uses_left INTEGER NOT NULL,
	expires_us INTEGER NOT NULL
) STRICT;
