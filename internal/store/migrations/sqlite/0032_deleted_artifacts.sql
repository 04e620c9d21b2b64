-- The artifacts that were deleted, so that a host that still has one may drop it.

-- +goose Up
CREATE TABLE IF NOT EXISTS artifact_tombstone (
	artifact_id TEXT NOT NULL PRIMARY KEY,
	deleted_us INTEGER NOT NULL
) STRICT;
