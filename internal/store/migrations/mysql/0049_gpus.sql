-- The cards of each sandbox, and their sums for quotas.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'sandbox' AND column_name = 'gpus') = 0, 'ALTER TABLE sandbox ADD COLUMN gpus BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;
SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'counter' AND column_name = 'gpus') = 0, 'ALTER TABLE counter ADD COLUMN gpus BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;
