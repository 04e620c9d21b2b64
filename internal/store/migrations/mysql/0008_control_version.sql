-- The version of a Workspace's control, by which polling tells its changes apart.
-- An older row has 0 until its control next changes.
-- Every statement can be run twice.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'workspace' AND column_name = 'control_version') = 0, 'ALTER TABLE workspace ADD COLUMN control_version BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;
