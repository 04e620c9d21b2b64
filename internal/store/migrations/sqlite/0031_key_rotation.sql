-- The keys that each encryption key replaced, and the processes that hold keys.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS key_history (
	key_id TEXT NOT NULL PRIMARY KEY,
	sealed BLOB NOT NULL,
	written_us INTEGER NOT NULL
) STRICT;

CREATE TABLE IF NOT EXISTS key_holder (
	id TEXT NOT NULL PRIMARY KEY,
	report BLOB NOT NULL,
	seen_us INTEGER NOT NULL
) STRICT;
