-- The names of sandboxes, and which sandbox holds each. The next recount adds the ends of IDs to the index of labels.

-- +goose Up
CREATE TABLE IF NOT EXISTS sandbox_name (
	entry TEXT NOT NULL,
	sandbox_id TEXT NOT NULL,
	PRIMARY KEY (entry)
) STRICT, WITHOUT ROWID;

ALTER TABLE sandbox ADD COLUMN given_name TEXT NOT NULL DEFAULT '';

UPDATE installation SET counted_us = 0;
