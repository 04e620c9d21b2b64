-- The key of each host that uses TLS, and join tokens. Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS host_identity (
	host_id VARBINARY(128) NOT NULL PRIMARY KEY,
	key_sha256 VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	revoked_us BIGINT NOT NULL
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS join_token (
	sha256 VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	host_id VARBINARY(128) NOT NULL,
	uses_left BIGINT NOT NULL,
	expires_us BIGINT NOT NULL
) ENGINE=InnoDB;
