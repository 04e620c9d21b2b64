-- Each master's summary of the creates that wait for capacity or quota.

-- +goose Up
CREATE TABLE IF NOT EXISTS create_backlog (
	master VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	summary MEDIUMBLOB NOT NULL,
	heard_us BIGINT NOT NULL
) ENGINE=InnoDB;
