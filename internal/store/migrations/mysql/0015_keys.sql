-- API keys, and what the operator has set for a tenant. A tenant without a row in tenant_settings
-- has no grant and no quota. Tenants that exist now keep the templates that their runs use.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS tenant_settings (
	tenant_id VARBINARY(36) NOT NULL PRIMARY KEY,
	grants BLOB NOT NULL,
	quota BLOB NOT NULL,
	deleted_us BIGINT NOT NULL,
	CONSTRAINT tenant_settings_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id)
) ENGINE=InnoDB;

INSERT INTO tenant_settings (tenant_id, grants, quota, deleted_us)
SELECT t.id, '{"run_templates":true}', '{}', 0
FROM tenant t LEFT JOIN tenant_settings s ON s.tenant_id = t.id WHERE s.tenant_id IS NULL;

CREATE TABLE IF NOT EXISTS api_key (
	id VARBINARY(36) NOT NULL PRIMARY KEY,
	digest VARBINARY(32) NOT NULL,
	tenant VARBINARY(36) NOT NULL,
	role VARBINARY(16) NOT NULL,
	name VARBINARY(200) NOT NULL,
	user_id VARBINARY(200) NOT NULL,
	created_us BIGINT NOT NULL,
	expires_us BIGINT NOT NULL,
	revoked_us BIGINT NOT NULL,
	CONSTRAINT api_key_role CHECK (role IN ('operator', 'member', 'read-only')),
	UNIQUE KEY api_key_digest (digest),
	KEY api_key_tenant (tenant, id)
) ENGINE=InnoDB;
