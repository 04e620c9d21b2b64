-- The names of sandboxes, and which sandbox holds each. The next recount adds the ends of IDs to the index of labels.

-- +goose Up
CREATE TABLE IF NOT EXISTS sandbox_name (
	entry VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	sandbox_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	PRIMARY KEY (entry)
) ENGINE=InnoDB;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'sandbox' AND column_name = 'given_name') = 0, 'ALTER TABLE sandbox ADD COLUMN given_name VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT ''''', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;

UPDATE installation SET counted_us = 0;
