-- Templates, aliases, jobs and audit entries belong to a tenant. An empty tenant is the
-- operator's.

-- +goose Up
CREATE TABLE IF NOT EXISTS definition_next (
	id TEXT NOT NULL PRIMARY KEY,
	alias BLOB,
	instance_type BLOB NOT NULL,
	state TEXT NOT NULL,
	version INTEGER NOT NULL,
	artifact_id TEXT NOT NULL,
	job_id TEXT NOT NULL,
	image_ref BLOB NOT NULL,
	digest BLOB NOT NULL,
	request BLOB NOT NULL,
	error BLOB NOT NULL,
	created_us INTEGER NOT NULL,
	changed_us INTEGER NOT NULL,
	tenant BLOB NOT NULL DEFAULT x'',
	shared INTEGER NOT NULL DEFAULT 0,
	CONSTRAINT definition_alias_unique UNIQUE (alias, tenant),
	CONSTRAINT definition_state_valid CHECK (state IN ('creating', 'ready', 'partially_ready', 'failed', 'deleting', 'gone'))
) STRICT;
INSERT INTO definition_next (id, alias, instance_type, state, version, artifact_id, job_id, image_ref, digest, request, error, created_us, changed_us) SELECT id, alias, instance_type, state, version, artifact_id, job_id, image_ref, digest, request, error, created_us, changed_us FROM definition;
DROP TABLE definition;
ALTER TABLE definition_next RENAME TO definition;
CREATE INDEX IF NOT EXISTS definition_created ON definition (created_us);
CREATE INDEX IF NOT EXISTS definition_artifact ON definition (artifact_id);
CREATE INDEX IF NOT EXISTS definition_tenant ON definition (tenant, created_us);
CREATE INDEX IF NOT EXISTS definition_shared ON definition (shared, alias);

CREATE TABLE IF NOT EXISTS job_next (
	id TEXT NOT NULL PRIMARY KEY,
	template_id TEXT NOT NULL,
	request_id BLOB NOT NULL,
	operation TEXT NOT NULL,
	attempt_no INTEGER NOT NULL,
	retry_of TEXT NOT NULL,
	alias BLOB NOT NULL,
	state TEXT NOT NULL,
	version INTEGER NOT NULL,
	phase TEXT NOT NULL,
	progress INTEGER NOT NULL,
	error BLOB NOT NULL,
	error_code TEXT NOT NULL,
	request BLOB NOT NULL,
	result BLOB NOT NULL,
	pull BLOB NOT NULL,
	phase_times BLOB NOT NULL,
	image_ref BLOB NOT NULL,
	digest BLOB NOT NULL,
	artifact_id TEXT NOT NULL,
	spec BLOB NOT NULL,
	expected_hosts INTEGER NOT NULL,
	ready_hosts INTEGER NOT NULL,
	failed_hosts INTEGER NOT NULL,
	created_us INTEGER NOT NULL,
	changed_us INTEGER NOT NULL,
	priority INTEGER NOT NULL,
	plan BLOB NOT NULL,
	spec_key BLOB,
	private INTEGER NOT NULL DEFAULT 0,
	tenant BLOB NOT NULL DEFAULT x'',
	requester BLOB NOT NULL DEFAULT x'',
	CONSTRAINT job_request_unique UNIQUE (request_id, operation, requester),
	CONSTRAINT job_attempt_unique UNIQUE (template_id, attempt_no),
	CONSTRAINT job_spec_unique UNIQUE (spec_key),
	CONSTRAINT job_progress_valid CHECK (progress BETWEEN 0 AND 100),
	CONSTRAINT job_state_valid CHECK (state IN ('queued', 'building', 'built', 'distributing', 'migrating', 'ready', 'failed'))
) STRICT;
INSERT INTO job_next (id, template_id, request_id, operation, attempt_no, retry_of, alias, state, version, phase, progress, error, error_code, request, result, pull, phase_times, image_ref, digest, artifact_id, spec, expected_hosts, ready_hosts, failed_hosts, created_us, changed_us, priority, plan, spec_key, private) SELECT id, template_id, request_id, operation, attempt_no, retry_of, alias, state, version, phase, progress, error, error_code, request, result, pull, phase_times, image_ref, digest, artifact_id, spec, expected_hosts, ready_hosts, failed_hosts, created_us, changed_us, priority, plan, spec_key, private FROM job;
DROP TABLE job;
ALTER TABLE job_next RENAME TO job;
CREATE INDEX IF NOT EXISTS job_changed ON job (state, changed_us);
CREATE INDEX IF NOT EXISTS job_template ON job (template_id, attempt_no);
CREATE INDEX IF NOT EXISTS job_queue ON job (state, private, priority DESC, created_us, id);
CREATE INDEX IF NOT EXISTS job_artifact ON job (artifact_id);
CREATE INDEX IF NOT EXISTS job_tenant ON job (tenant, created_us);

CREATE TABLE IF NOT EXISTS alias_claim_next (
	alias BLOB NOT NULL,
	asked_us INTEGER NOT NULL,
	tenant BLOB NOT NULL DEFAULT x'',
	PRIMARY KEY (alias, tenant)
) STRICT;
INSERT INTO alias_claim_next (alias, asked_us) SELECT alias, asked_us FROM alias_claim;
DROP TABLE alias_claim;
ALTER TABLE alias_claim_next RENAME TO alias_claim;

ALTER TABLE audit ADD COLUMN tenant BLOB NOT NULL DEFAULT x'';
CREATE INDEX IF NOT EXISTS audit_tenant ON audit (tenant, at_us);
