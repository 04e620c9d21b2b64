-- Workspaces and the control contract. Every statement can be run twice.
--
-- A record is its body; rev counts its writes. The other columns are derived from
-- the body, for queries and constraints. One called live_* is null once the row is
-- finished, so that its unique key holds among unfinished rows only.

-- +goose Up
CREATE TABLE IF NOT EXISTS tenant (
	id VARBINARY(36) NOT NULL PRIMARY KEY,
	plugins_version BIGINT NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS tenant_member (
	id VARBINARY(400) NOT NULL PRIMARY KEY,
	tenant_id VARBINARY(36) NOT NULL,
	active_admin BIGINT NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT tenant_member_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id),
	KEY tenant_member_tenant (tenant_id, id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS plugin_catalog (
	id VARBINARY(400) NOT NULL PRIMARY KEY,
	tenant_id VARBINARY(36) NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT plugin_catalog_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id),
	KEY plugin_catalog_tenant (tenant_id, id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS project (
	id VARBINARY(36) NOT NULL PRIMARY KEY,
	tenant_id VARBINARY(36) NOT NULL,
	state VARBINARY(36) NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT project_state_valid CHECK (state IN ('provisioning', 'active', 'deleting', 'deleted')),
	CONSTRAINT project_tenant UNIQUE (tenant_id, id),
	CONSTRAINT project_of_tenant FOREIGN KEY (tenant_id) REFERENCES tenant (id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS workspace (
	id VARBINARY(36) NOT NULL PRIMARY KEY,
	tenant_id VARBINARY(36) NOT NULL,
	project_id VARBINARY(36) NOT NULL,
	state VARBINARY(36) NOT NULL,
	desired VARBINARY(36) NOT NULL,
	sandbox_state VARBINARY(36),
	control_state VARBINARY(36) NOT NULL,
	run_id VARBINARY(36),
	live_project_id VARBINARY(36),
	main_project_id VARBINARY(36),
	holder_id VARBINARY(400),
	sandbox_id VARBINARY(36),
	plugins_seen BIGINT,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT workspace_state_valid CHECK (state IN ('provisioning', 'starting', 'ready', 'unavailable', 'stopping', 'stopped', 'deleting', 'deleted')),
	CONSTRAINT workspace_desired_valid CHECK (desired IN ('running', 'stopped', 'deleted')),
	CONSTRAINT workspace_sandbox_state_valid CHECK (sandbox_state IN ('allocating', 'starting', 'running', 'terminating', 'terminated')),
	CONSTRAINT workspace_control_state_valid CHECK (control_state IN ('idle', 'acquiring', 'held', 'maintenance', 'draining', 'reconciling')),
	CONSTRAINT workspace_ready_runs CHECK (state <> 'ready' OR desired = 'running' AND sandbox_id IS NOT NULL),
	CONSTRAINT workspace_one_main UNIQUE (main_project_id),
	CONSTRAINT workspace_one_run UNIQUE (run_id),
	CONSTRAINT workspace_live_sandbox UNIQUE (sandbox_id),
	CONSTRAINT workspace_of_project FOREIGN KEY (tenant_id, project_id) REFERENCES project (tenant_id, id),
	KEY workspace_live (live_project_id, id),
	KEY workspace_plugins (tenant_id, plugins_seen),
	KEY workspace_session (holder_id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS operation (
	id VARBINARY(36) NOT NULL PRIMARY KEY,
	project_id VARBINARY(36) NOT NULL,
	workspace_id VARBINARY(36) NOT NULL,
	live_workspace_id VARBINARY(36),
	state VARBINARY(36) NOT NULL,
	step VARBINARY(36) NOT NULL,
	claim_epoch BIGINT NOT NULL,
	claim_us BIGINT,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT operation_state_valid CHECK (state IN ('queued', 'running', 'retry_wait', 'blocked', 'succeeded', 'failed')),
	CONSTRAINT operation_step_valid CHECK (step IN ('sandbox', 'node', 'clone', 'plugin', 'quiesce', 'terminate', 'cleanup', 'done')),
	CONSTRAINT operation_one_unfinished UNIQUE (live_workspace_id),
	CONSTRAINT operation_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id),
	KEY operation_claim (claim_us),
	KEY operation_project (project_id, id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS effect (
	id VARBINARY(36) NOT NULL PRIMARY KEY,
	workspace_id VARBINARY(36) NOT NULL,
	operation_id VARBINARY(36) NOT NULL,
	kind VARBINARY(36) NOT NULL,
	state VARBINARY(36) NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT effect_state_valid CHECK (state IN ('planned', 'running', 'failed', 'succeeded')),
	CONSTRAINT effect_kind_valid CHECK (kind IN ('sandbox_ensure', 'sandbox_terminate', 'workspace_data_delete')),
	CONSTRAINT effect_planned_once UNIQUE (operation_id, kind, workspace_id),
	CONSTRAINT effect_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS node (
	id VARBINARY(36) NOT NULL PRIMARY KEY,
	workspace_id VARBINARY(36) NOT NULL,
	live_workspace_id VARBINARY(36),
	sandbox_id VARBINARY(36) NOT NULL,
	incarnation VARBINARY(400) NOT NULL,
	state VARBINARY(36) NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT node_state_valid CHECK (state IN ('connected', 'disconnected', 'ended')),
	CONSTRAINT node_one_current UNIQUE (live_workspace_id),
	CONSTRAINT node_registered_once UNIQUE (sandbox_id, incarnation),
	CONSTRAINT node_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS execution (
	id VARBINARY(400) NOT NULL PRIMARY KEY,
	workspace_id VARBINARY(36) NOT NULL,
	live_workspace_id VARBINARY(36),
	node_id VARBINARY(400) NOT NULL,
	state VARBINARY(36) NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT execution_state_valid CHECK (state IN ('pending', 'abandoned', 'settled')),
	CONSTRAINT execution_one_pending UNIQUE (live_workspace_id),
	CONSTRAINT execution_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS receipt (
	id VARBINARY(400) NOT NULL PRIMARY KEY,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS force_stop (
	id VARBINARY(36) NOT NULL PRIMARY KEY,
	workspace_id VARBINARY(36) NOT NULL,
	live_workspace_id VARBINARY(36),
	state VARBINARY(36) NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT force_stop_state_valid CHECK (state IN ('registered', 'succeeded')),
	CONSTRAINT force_stop_one_unfinished UNIQUE (live_workspace_id),
	CONSTRAINT force_stop_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id),
	KEY force_stop_workspace (workspace_id, id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS run (
	id VARBINARY(36) NOT NULL PRIMARY KEY,
	tenant_id VARBINARY(36) NOT NULL,
	workspace_id VARBINARY(36) NOT NULL,
	kind VARBINARY(36) NOT NULL,
	subject VARBINARY(400) NOT NULL,
	state VARBINARY(36) NOT NULL,
	thread_state VARBINARY(36) NOT NULL,
	deleted BIGINT NOT NULL,
	listens BIGINT NOT NULL,
	work_us BIGINT,
	tick_us BIGINT,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT run_state_valid CHECK (state IN ('provisioning', 'starting', 'running', 'delivering', 'releasing', 'done')),
	CONSTRAINT run_thread_state_valid CHECK (thread_state IN ('pending', 'active', 'idle', 'ending', 'ended')),
	CONSTRAINT run_one_workspace UNIQUE (workspace_id),
	CONSTRAINT run_of_workspace FOREIGN KEY (workspace_id) REFERENCES workspace (id),
	KEY run_subject (tenant_id, subject, id),
	KEY run_listens (listens),
	KEY run_work (work_us, id),
	KEY run_tick (tick_us)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS thread_entry (
	id VARBINARY(400) NOT NULL PRIMARY KEY,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS thread_command (
	id VARBINARY(36) NOT NULL PRIMARY KEY,
	workspace_id VARBINARY(36) NOT NULL,
	run_id VARBINARY(36) NOT NULL,
	ordinal BIGINT NOT NULL,
	state VARBINARY(36) NOT NULL,
	rev BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	CONSTRAINT thread_command_state_valid CHECK (state IN ('queued', 'delivered')),
	CONSTRAINT thread_command_of_run FOREIGN KEY (run_id) REFERENCES run (id),
	KEY thread_command_queue (run_id, state, ordinal)
) ENGINE=InnoDB;
