-- API keys, and what the operator has set for a tenant. A tenant without a row in tenant_settings
-- has no grant and no quota. Tenants that exist now keep the templates that their runs use.

-- +goose Up
CREATE TABLE IF NOT EXISTS tenant_settings (
	tenant_id TEXT NOT NULL PRIMARY KEY,
	grants TEXT NOT NULL,
	quota TEXT NOT NULL,
	deleted_us INTEGER NOT NULL,
	CONSTRAINT tenant_settings_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id)
) STRICT;

INSERT INTO tenant_settings (tenant_id, grants, quota, deleted_us)
SELECT t.id, '{"run_templates":true}', '{}', 0
FROM tenant t LEFT JOIN tenant_settings s ON s.tenant_id = t.id WHERE s.tenant_id IS NULL;

CREATE TABLE IF NOT EXISTS api_key (
	id TEXT NOT NULL PRIMARY KEY,
	digest BLOB NOT NULL UNIQUE,
	tenant TEXT NOT NULL,
	role TEXT NOT NULL CHECK (role IN ('operator', 'member', 'read-only')),
	name BLOB NOT NULL,
	user_id BLOB NOT NULL,
	created_us INTEGER NOT NULL,
	expires_us INTEGER NOT NULL,
	revoked_us INTEGER NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS api_key_tenant ON api_key (tenant, id);
