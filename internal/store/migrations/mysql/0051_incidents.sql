-- The incidents of each sandbox that has had any, as JSON.

-- +goose Up
CREATE TABLE IF NOT EXISTS sandbox_incidents (
	sandbox_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	body MEDIUMBLOB NOT NULL
) ENGINE=InnoDB;
