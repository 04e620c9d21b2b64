-- The running control processes, the schema step up to which an upgrade was finalized, and deletes that a host has not confirmed.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS process (
	id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	role VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	machine VARBINARY(255) NOT NULL,
	version VARBINARY(255) NOT NULL,
	heard_us BIGINT NOT NULL
) ENGINE=InnoDB;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'installation' AND column_name = 'finalized_step') = 0, 'ALTER TABLE installation ADD COLUMN finalized_step BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'sandbox' AND column_name = 'unconfirmed') = 0, 'ALTER TABLE sandbox ADD COLUMN unconfirmed TINYINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;
