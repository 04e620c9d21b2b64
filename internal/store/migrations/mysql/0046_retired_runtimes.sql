-- The versions of runsc that the operator has retired for the whole installation.

-- +goose Up
CREATE TABLE IF NOT EXISTS retired_runtime (
	version VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	retired_us BIGINT NOT NULL,
	PRIMARY KEY (version)
) ENGINE=InnoDB;
