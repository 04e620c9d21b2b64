-- Each master's summary of the creates that wait for capacity or quota.

-- +goose Up
CREATE TABLE IF NOT EXISTS create_backlog (
	master TEXT NOT NULL PRIMARY KEY,
	summary BLOB NOT NULL,
	heard_us INTEGER NOT NULL
) STRICT;
