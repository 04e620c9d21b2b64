-- Workspaces and the control contract. Every statement can be run twice.
--
-- A record is its body; rev counts its writes. The other columns are derived from
-- the body, for queries and constraints. One called live_* is null once the row is
-- finished, so that its unique key holds among unfinished rows only.

-- +goose Up
CREATE TABLE IF NOT EXISTS tenant (
	id TEXT NOT NULL PRIMARY KEY,
	plugins_version INTEGER NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL
) STRICT;

CREATE TABLE IF NOT EXISTS tenant_member (
	id TEXT NOT NULL PRIMARY KEY,
	tenant_id TEXT NOT NULL,
	active_admin INTEGER NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT tenant_member_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id)
) STRICT;
CREATE INDEX IF NOT EXISTS tenant_member_tenant ON tenant_member (tenant_id, id);

CREATE TABLE IF NOT EXISTS plugin_catalog (
	id TEXT NOT NULL PRIMARY KEY,
	tenant_id TEXT NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT plugin_catalog_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id)
) STRICT;
CREATE INDEX IF NOT EXISTS plugin_catalog_tenant ON plugin_catalog (tenant_id, id);

CREATE TABLE IF NOT EXISTS project (
	id TEXT NOT NULL PRIMARY KEY,
	tenant_id TEXT NOT NULL,
	state TEXT NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT project_state_valid CHECK (state IN ('provisioning', 'active', 'deleting', 'deleted')),
	CONSTRAINT project_tenant UNIQUE (tenant_id, id),
	CONSTRAINT project_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id)
) STRICT;

CREATE TABLE IF NOT EXISTS workspace (
	id TEXT NOT NULL PRIMARY KEY,
	tenant_id TEXT NOT NULL,
	project_id TEXT NOT NULL,
	state TEXT NOT NULL,
	desired TEXT NOT NULL,
	sandbox_state TEXT,
	control_state TEXT NOT NULL,
	run_id TEXT,
	live_project_id TEXT,
	main_project_id TEXT,
	holder_id TEXT,
	sandbox_id TEXT,
	plugins_seen INTEGER,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT workspace_state_valid CHECK (state IN ('provisioning', 'starting', 'ready', 'unavailable', 'stopping', 'stopped', 'deleting', 'deleted')),
	CONSTRAINT workspace_desired_valid CHECK (desired IN ('running', 'stopped', 'deleted')),
	CONSTRAINT workspace_sandbox_state_valid CHECK (sandbox_state IN ('allocating', 'starting', 'running', 'terminating', 'terminated')),
	CONSTRAINT workspace_control_state_valid CHECK (control_state IN ('idle', 'acquiring', 'held', 'maintenance', 'draining', 'reconciling')),
	CONSTRAINT workspace_ready_runs CHECK (state <> 'ready' OR desired = 'running' AND sandbox_id IS NOT NULL),
	CONSTRAINT workspace_one_main UNIQUE (main_project_id),
	CONSTRAINT workspace_one_run UNIQUE (run_id),
	CONSTRAINT workspace_live_sandbox UNIQUE (sandbox_id),
	CONSTRAINT workspace_of_project FOREIGN KEY (tenant_id, project_id) REFERENCES project (tenant_id, id)
) STRICT;
CREATE INDEX IF NOT EXISTS workspace_live ON workspace (live_project_id, id);
CREATE INDEX IF NOT EXISTS workspace_plugins ON workspace (tenant_id, plugins_seen);
CREATE INDEX IF NOT EXISTS workspace_session ON workspace (holder_id);

CREATE TABLE IF NOT EXISTS operation (
	id TEXT NOT NULL PRIMARY KEY,
	project_id TEXT NOT NULL,
	workspace_id TEXT NOT NULL,
	live_workspace_id TEXT,
	state TEXT NOT NULL,
	step TEXT NOT NULL,
	claim_epoch INTEGER NOT NULL,
	claim_us INTEGER,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT operation_state_valid CHECK (state IN ('queued', 'running', 'retry_wait', 'blocked', 'succeeded', 'failed')),
	CONSTRAINT operation_step_valid CHECK (step IN ('sandbox', 'node', 'clone', 'plugin', 'quiesce', 'terminate', 'cleanup', 'done')),
	CONSTRAINT operation_one_unfinished UNIQUE (live_workspace_id),
	CONSTRAINT operation_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id)
) STRICT;
CREATE INDEX IF NOT EXISTS operation_claim ON operation (claim_us);
CREATE INDEX IF NOT EXISTS operation_project ON operation (project_id, id);

CREATE TABLE IF NOT EXISTS effect (
	id TEXT NOT NULL PRIMARY KEY,
	workspace_id TEXT NOT NULL,
	operation_id TEXT NOT NULL,
	kind TEXT NOT NULL,
	state TEXT NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT effect_state_valid CHECK (state IN ('planned', 'running', 'failed', 'succeeded')),
	CONSTRAINT effect_kind_valid CHECK (kind IN ('sandbox_ensure', 'sandbox_terminate', 'workspace_data_delete')),
	CONSTRAINT effect_planned_once UNIQUE (operation_id, kind, workspace_id),
	CONSTRAINT effect_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id)
) STRICT;

CREATE TABLE IF NOT EXISTS node (
	id TEXT NOT NULL PRIMARY KEY,
	workspace_id TEXT NOT NULL,
	live_workspace_id TEXT,
	sandbox_id TEXT NOT NULL,
	incarnation TEXT NOT NULL,
	state TEXT NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT node_state_valid CHECK (state IN ('connected', 'disconnected', 'ended')),
	CONSTRAINT node_one_current UNIQUE (live_workspace_id),
	CONSTRAINT node_registered_once UNIQUE (sandbox_id, incarnation),
	CONSTRAINT node_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id)
) STRICT;

CREATE TABLE IF NOT EXISTS execution (
	id TEXT NOT NULL PRIMARY KEY,
	workspace_id TEXT NOT NULL,
	live_workspace_id TEXT,
	node_id TEXT NOT NULL,
	state TEXT NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT execution_state_valid CHECK (state IN ('pending', 'abandoned', 'settled')),
	CONSTRAINT execution_one_pending UNIQUE (live_workspace_id),
	CONSTRAINT execution_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id)
) STRICT;

CREATE TABLE IF NOT EXISTS receipt (
	id TEXT NOT NULL PRIMARY KEY,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL
) STRICT;

CREATE TABLE IF NOT EXISTS force_stop (
	id TEXT NOT NULL PRIMARY KEY,
	workspace_id TEXT NOT NULL,
	live_workspace_id TEXT,
	state TEXT NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT force_stop_state_valid CHECK (state IN ('registered', 'succeeded')),
	CONSTRAINT force_stop_one_unfinished UNIQUE (live_workspace_id),
	CONSTRAINT force_stop_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id)
) STRICT;
CREATE INDEX IF NOT EXISTS force_stop_workspace ON force_stop (workspace_id, id);

CREATE TABLE IF NOT EXISTS run (
	id TEXT NOT NULL PRIMARY KEY,
	tenant_id TEXT NOT NULL,
	workspace_id TEXT NOT NULL,
	kind TEXT NOT NULL,
	subject TEXT NOT NULL,
	state TEXT NOT NULL,
	thread_state TEXT NOT NULL,
	deleted INTEGER NOT NULL,
	listens INTEGER NOT NULL,
	work_us INTEGER,
	tick_us INTEGER,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT run_state_valid CHECK (state IN ('provisioning', 'starting', 'running', 'delivering', 'releasing', 'done')),
	CONSTRAINT run_thread_state_valid CHECK (thread_state IN ('pending', 'active', 'idle', 'ending', 'ended')),
	CONSTRAINT run_one_workspace UNIQUE (workspace_id),
	CONSTRAINT run_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id)
) STRICT;
CREATE INDEX IF NOT EXISTS run_subject ON run (tenant_id, subject, id);
CREATE INDEX IF NOT EXISTS run_listens ON run (listens);
CREATE INDEX IF NOT EXISTS run_work ON run (work_us, id);
CREATE INDEX IF NOT EXISTS run_tick ON run (tick_us);

CREATE TABLE IF NOT EXISTS thread_entry (
	id TEXT NOT NULL PRIMARY KEY,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL
) STRICT;

CREATE TABLE IF NOT EXISTS thread_command (
	id TEXT NOT NULL PRIMARY KEY,
	workspace_id TEXT NOT NULL,
	run_id TEXT NOT NULL,
	ordinal INTEGER NOT NULL,
	state TEXT NOT NULL,
	rev INTEGER NOT NULL,
	body BLOB NOT NULL,
	CONSTRAINT thread_command_state_valid CHECK (state IN ('queued', 'delivered')),
	CONSTRAINT thread_command_of_run FOREIGN KEY (run_id) REFERENCES run (id)
) STRICT;
CREATE INDEX IF NOT EXISTS thread_command_queue ON thread_command (run_id, state, ordinal);
