-- Models, Git credentials and agents, and what standalone runs need. repository_key is set
-- on the one live Project that holds a repository's standalone runs.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS model (
	id VARBINARY(400) NOT NULL PRIMARY KEY,
	tenant_id VARBINARY(36) NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT model_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id),
	KEY model_tenant (tenant_id, id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS git_credential (
	id VARBINARY(400) NOT NULL PRIMARY KEY,
	tenant_id VARBINARY(36) NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT git_credential_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id),
	KEY git_credential_tenant (tenant_id, id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS agent (
	id VARBINARY(400) NOT NULL PRIMARY KEY,
	tenant_id VARBINARY(36) NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT agent_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id),
	KEY agent_tenant (tenant_id, id)
) ENGINE=InnoDB;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'project' AND column_name = 'repository_key') = 0, 'ALTER TABLE project ADD COLUMN hidden BIGINT NOT NULL DEFAULT 0, ADD COLUMN repository_key VARBINARY(64), ADD CONSTRAINT project_one_per_repository UNIQUE (repository_key)', 'DO 0');
PREPARE add_columns FROM @change;
EXECUTE add_columns;
DEALLOCATE PREPARE add_columns;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'run' AND index_name = 'run_tenant') = 0, 'ALTER TABLE run ADD KEY run_tenant (tenant_id, id)', 'DO 0');
PREPARE add_key FROM @change;
EXECUTE add_key;
DEALLOCATE PREPARE add_key;
