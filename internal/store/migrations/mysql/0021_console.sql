-- The console's sessions and login links, and how long each sandbox's create took.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS console_token (
	digest VARBINARY(32) NOT NULL PRIMARY KEY,
	kind VARCHAR(16) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	key_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	expires_us BIGINT NOT NULL,
	KEY console_token_key (key_id, kind, expires_us),
	KEY console_token_expires (expires_us)
) ENGINE=InnoDB;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'sandbox' AND column_name = 'create_took_us') = 0, 'ALTER TABLE sandbox ADD COLUMN create_took_us BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;
