-- Records whether this database was upgraded from format 1, whose guests needed no token.
-- schema_step is filled after the last step, so it is empty here only in a new database.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS upgraded_from (format INTEGER NOT NULL PRIMARY KEY);
INSERT INTO upgraded_from (format) SELECT 1 WHERE EXISTS (SELECT 1 FROM schema_step) AND NOT EXISTS (SELECT 1 FROM upgraded_from);
