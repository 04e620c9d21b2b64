-- The artifacts that were deleted, so that a host that still has one may drop it.

-- +goose Up
CREATE TABLE IF NOT EXISTS artifact_tombstone (
	artifact_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	deleted_us BIGINT NOT NULL
) ENGINE=InnoDB;
