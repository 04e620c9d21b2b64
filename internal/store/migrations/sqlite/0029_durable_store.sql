-- The identity of the object store that has the durable copies.

-- +goose Up
CREATE TABLE IF NOT EXISTS durable_store (
	id INTEGER NOT NULL PRIMARY KEY,
	store_id TEXT NOT NULL
) STRICT;
