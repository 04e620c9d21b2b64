-- Templates, aliases, jobs and audit entries belong to a tenant. An empty tenant is the
-- operator's. Every statement can be run twice.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'definition' AND column_name = 'tenant') = 0, 'ALTER TABLE definition ADD COLUMN tenant VARBINARY(36) NOT NULL DEFAULT \'\', ADD COLUMN shared TINYINT NOT NULL DEFAULT 0, DROP KEY definition_alias_unique, ADD CONSTRAINT definition_alias_unique UNIQUE (alias, tenant), ADD KEY definition_tenant (tenant, created_us), ADD KEY definition_shared (shared, alias)', 'DO 0');
PREPARE change_table FROM @change;
EXECUTE change_table;
DEALLOCATE PREPARE change_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'job' AND column_name = 'tenant') = 0, 'ALTER TABLE job ADD COLUMN tenant VARBINARY(36) NOT NULL DEFAULT \'\', ADD COLUMN requester VARBINARY(36) NOT NULL DEFAULT \'\', DROP KEY job_request_unique, ADD CONSTRAINT job_request_unique UNIQUE (request_id, operation, requester), ADD KEY job_tenant (tenant, created_us)', 'DO 0');
PREPARE change_table FROM @change;
EXECUTE change_table;
DEALLOCATE PREPARE change_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'alias_claim' AND column_name = 'tenant') = 0, 'ALTER TABLE alias_claim ADD COLUMN tenant VARBINARY(36) NOT NULL DEFAULT \'\', DROP PRIMARY KEY, ADD PRIMARY KEY (alias, tenant)', 'DO 0');
PREPARE change_table FROM @change;
EXECUTE change_table;
DEALLOCATE PREPARE change_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'audit' AND column_name = 'tenant') = 0, 'ALTER TABLE audit ADD COLUMN tenant VARBINARY(36) NOT NULL DEFAULT \'\', ADD KEY audit_tenant (tenant, at_us)', 'DO 0');
PREPARE change_table FROM @change;
EXECUTE change_table;
DEALLOCATE PREPARE change_table;
