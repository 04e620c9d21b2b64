-- Tenants' secrets and certificate authorities, and the ID of the masters' encryption key.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS master_key (
	id BIGINT NOT NULL PRIMARY KEY,
	key_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS tenant_authority (
	tenant_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	certificate BLOB NOT NULL,
	sealed_key BLOB NOT NULL,
	secrets_version BIGINT NOT NULL
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS tenant_secret (
	tenant_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	name VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	version BIGINT NOT NULL,
	domains TEXT NOT NULL,
	metadata MEDIUMBLOB NOT NULL,
	sealed MEDIUMBLOB NOT NULL,
	created_us BIGINT NOT NULL,
	updated_us BIGINT NOT NULL,
	PRIMARY KEY (tenant_id, name)
) ENGINE=InnoDB;
