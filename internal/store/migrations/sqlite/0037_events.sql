-- Events, webhooks and their deliveries.

-- +goose Up
CREATE TABLE IF NOT EXISTS event_queue (
	id INTEGER NOT NULL,
	at_us INTEGER NOT NULL,
	body BLOB NOT NULL,
	PRIMARY KEY (id)
) STRICT;

CREATE TABLE IF NOT EXISTS event_log (
	seq INTEGER NOT NULL,
	id TEXT NOT NULL,
	at_us INTEGER NOT NULL,
	tenant_id TEXT NOT NULL,
	kind TEXT NOT NULL,
	type TEXT NOT NULL,
	e2b_type TEXT NOT NULL,
	subject BLOB NOT NULL,
	body BLOB NOT NULL,
	PRIMARY KEY (seq)
) STRICT;
CREATE INDEX IF NOT EXISTS event_log_tenant ON event_log (tenant_id, seq);
CREATE INDEX IF NOT EXISTS event_log_subject ON event_log (subject, seq);

CREATE TABLE IF NOT EXISTS webhook (
	id TEXT NOT NULL,
	tenant_id TEXT NOT NULL,
	name BLOB NOT NULL,
	url BLOB NOT NULL,
	types TEXT NOT NULL,
	all_tenants INTEGER NOT NULL,
	enabled INTEGER NOT NULL,
	sealed BLOB NOT NULL,
	sent_seq INTEGER NOT NULL,
	failures INTEGER NOT NULL,
	due_us INTEGER NOT NULL,
	dropped INTEGER NOT NULL,
	created_us INTEGER NOT NULL,
	PRIMARY KEY (id)
) STRICT;
CREATE INDEX IF NOT EXISTS webhook_tenant ON webhook (tenant_id);

CREATE TABLE IF NOT EXISTS webhook_retry (
	webhook_id TEXT NOT NULL,
	event_seq INTEGER NOT NULL,
	tries INTEGER NOT NULL,
	due_us INTEGER NOT NULL,
	PRIMARY KEY (event_seq, webhook_id)
) STRICT;
CREATE INDEX IF NOT EXISTS webhook_retry_due ON webhook_retry (webhook_id, due_us);

CREATE TABLE IF NOT EXISTS webhook_attempt (
	webhook_id TEXT NOT NULL,
	id TEXT NOT NULL,
	event_seq INTEGER NOT NULL,
	at_us INTEGER NOT NULL,
	duration_ms INTEGER NOT NULL,
	status INTEGER NOT NULL,
	url BLOB NOT NULL,
	error_class TEXT NOT NULL,
	error BLOB NOT NULL,
	PRIMARY KEY (webhook_id, id)
) STRICT;
CREATE INDEX IF NOT EXISTS webhook_attempt_event ON webhook_attempt (event_seq);

ALTER TABLE host ADD COLUMN readiness TEXT NOT NULL DEFAULT '';
