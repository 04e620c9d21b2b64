-- A sample of each artifact's chunks, from which masters estimate how much of it a host already has.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'artifact_store' AND column_name = 'sketch') = 0, 'ALTER TABLE artifact_store ADD COLUMN sketch VARCHAR(255) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT ''''', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;
