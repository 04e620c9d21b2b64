-- Marks a database from 0.4.0 or earlier, whose paused sandboxes keep reserving their whole disk by default.
-- schema_step is filled after the last step, so it is empty here only in a new database.

-- +goose Up
INSERT INTO upgraded_from (format) SELECT 4 WHERE EXISTS (SELECT 1 FROM schema_step) AND NOT EXISTS (SELECT 1 FROM upgraded_from WHERE format = 4);
