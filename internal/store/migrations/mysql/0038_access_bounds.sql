-- The makers of webhooks, and the tenants' budgets for events.

-- +goose Up
CREATE TABLE IF NOT EXISTS event_budget (
	tenant_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	purpose VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	full_us BIGINT NOT NULL,
	omitted BIGINT NOT NULL,
	PRIMARY KEY (tenant_id, purpose)
) ENGINE=InnoDB;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'webhook' AND column_name = 'maker_key') = 0, 'ALTER TABLE webhook ADD COLUMN maker_key VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT ''''', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'webhook' AND column_name = 'maker_tenant') = 0, 'ALTER TABLE webhook ADD COLUMN maker_tenant VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT ''''', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'webhook' AND column_name = 'maker_user') = 0, 'ALTER TABLE webhook ADD COLUMN maker_user VARBINARY(255) NOT NULL DEFAULT ''''', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'webhook' AND column_name = 'maker_name') = 0, 'ALTER TABLE webhook ADD COLUMN maker_name VARBINARY(255) NOT NULL DEFAULT ''''', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;
