-- The version of a Workspace's control, by which polling tells its changes apart.
-- An older row has 0 until its control next changes.

-- +goose Up
ALTER TABLE workspace ADD COLUMN control_version INTEGER NOT NULL DEFAULT 0;
