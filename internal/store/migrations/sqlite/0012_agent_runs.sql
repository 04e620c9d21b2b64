-- Models, Git credentials and agents, and what standalone runs need. repository_key is set
-- on the one live Project that holds a repository's standalone runs.

-- +goose Up
CREATE TABLE IF NOT EXISTS model (
	id TEXT NOT NULL PRIMARY KEY,
	tenant_id TEXT NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT model_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id)
) STRICT;
CREATE INDEX IF NOT EXISTS model_tenant ON model (tenant_id, id);

CREATE TABLE IF NOT EXISTS git_credential (
	id TEXT NOT NULL PRIMARY KEY,
	tenant_id TEXT NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT git_credential_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id)
) STRICT;
CREATE INDEX IF NOT EXISTS git_credential_tenant ON git_credential (tenant_id, id);

CREATE TABLE IF NOT EXISTS agent (
	id TEXT NOT NULL PRIMARY KEY,
	tenant_id TEXT NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT agent_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id)
) STRICT;
CREATE INDEX IF NOT EXISTS agent_tenant ON agent (tenant_id, id);

ALTER TABLE project ADD COLUMN hidden INTEGER NOT NULL DEFAULT 0;
ALTER TABLE project ADD COLUMN repository_key TEXT;
CREATE UNIQUE INDEX IF NOT EXISTS project_one_per_repository ON project (repository_key);

CREATE INDEX IF NOT EXISTS run_tenant ON run (tenant_id, id);
