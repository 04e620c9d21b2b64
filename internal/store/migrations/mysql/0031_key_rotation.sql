-- The keys that each encryption key replaced, and the processes that hold keys.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS key_history (
	key_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	sealed MEDIUMBLOB NOT NULL,
	written_us BIGINT NOT NULL
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS key_holder (
	id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	report MEDIUMBLOB NOT NULL,
	seen_us BIGINT NOT NULL
) ENGINE=InnoDB;
