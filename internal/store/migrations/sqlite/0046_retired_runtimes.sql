-- The versions of runsc that the operator has retired for the whole installation.

-- +goose Up
CREATE TABLE IF NOT EXISTS retired_runtime (
	version TEXT NOT NULL PRIMARY KEY,
	retired_us INTEGER NOT NULL
) STRICT, WITHOUT ROWID;
