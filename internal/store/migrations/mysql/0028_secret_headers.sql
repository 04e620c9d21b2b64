-- The headers in which a secret may be sent. Every statement can be run twice.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'tenant_secret' AND column_name = 'headers') = 0, 'ALTER TABLE tenant_secret ADD COLUMN headers VARBINARY(2100) NOT NULL DEFAULT ''''', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;
