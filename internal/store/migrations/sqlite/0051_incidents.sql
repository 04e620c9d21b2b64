-- The incidents of each sandbox that has had any, as JSON.

-- +goose Up
CREATE TABLE IF NOT EXISTS sandbox_incidents (
	sandbox_id TEXT NOT NULL PRIMARY KEY,
	body BLOB NOT NULL
) STRICT;
