-- Tenants' secrets and certificate authorities, and the ID of the masters' encryption key.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS master_key (
	id INTEGER NOT NULL PRIMARY KEY,
	key_id TEXT NOT NULL
) STRICT;

CREATE TABLE IF NOT EXISTS tenant_authority (
	tenant_id TEXT NOT NULL PRIMARY KEY,
	certificate BLOB NOT NULL,
	sealed_key BLOB NOT NULL,
	secrets_version INTEGER NOT NULL
) STRICT;

CREATE TABLE IF NOT EXISTS tenant_secret (
	tenant_id TEXT NOT NULL,
	name TEXT NOT NULL,
	id TEXT NOT NULL,
	version INTEGER NOT NULL,
	domains TEXT NOT NULL,
	metadata BLOB NOT NULL,
	sealed BLOB NOT NULL,
	created_us INTEGER NOT NULL,
	updated_us INTEGER NOT NULL,
	PRIMARY KEY (tenant_id, name)
) STRICT;
