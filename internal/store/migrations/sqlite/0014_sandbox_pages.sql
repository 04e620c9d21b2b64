-- Lists read a page of sandboxes from this index.

-- +goose Up
CREATE INDEX IF NOT EXISTS sandbox_created ON sandbox (state, created_us, id);
