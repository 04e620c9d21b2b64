-- When a template lost its last name to another template, or 0.
-- Every statement can be run twice.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'definition' AND column_name = 'superseded_us') = 0, 'ALTER TABLE definition ADD COLUMN superseded_us BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;
