-- Events, webhooks and their deliveries.

-- +goose Up
CREATE TABLE IF NOT EXISTS event_queue (
	id BIGINT NOT NULL AUTO_INCREMENT,
	at_us BIGINT NOT NULL,
	body LONGBLOB NOT NULL,
	PRIMARY KEY (id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS event_log (
	seq BIGINT NOT NULL,
	id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	at_us BIGINT NOT NULL,
	tenant_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	kind VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	type VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	e2b_type VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	subject VARBINARY(255) NOT NULL,
	body LONGBLOB NOT NULL,
	PRIMARY KEY (seq),
	KEY event_log_tenant (tenant_id, seq),
	KEY event_log_subject (subject, seq)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS webhook (
	id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	tenant_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	name LONGBLOB NOT NULL,
	url LONGBLOB NOT NULL,
	types TEXT NOT NULL,
	all_tenants BIGINT NOT NULL,
	enabled BIGINT NOT NULL,
	sealed LONGBLOB NOT NULL,
	sent_seq BIGINT NOT NULL,
	failures BIGINT NOT NULL,
	due_us BIGINT NOT NULL,
	dropped BIGINT NOT NULL,
	created_us BIGINT NOT NULL,
	PRIMARY KEY (id),
	KEY webhook_tenant (tenant_id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS webhook_retry (
	webhook_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	event_seq BIGINT NOT NULL,
	tries BIGINT NOT NULL,
	due_us BIGINT NOT NULL,
	PRIMARY KEY (event_seq, webhook_id),
	KEY webhook_retry_due (webhook_id, due_us)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS webhook_attempt (
	webhook_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	event_seq BIGINT NOT NULL,
	at_us BIGINT NOT NULL,
	duration_ms BIGINT NOT NULL,
	status BIGINT NOT NULL,
	url LONGBLOB NOT NULL,
	error_class VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	error LONGBLOB NOT NULL,
	PRIMARY KEY (webhook_id, id),
	KEY webhook_attempt_event (event_seq)
) ENGINE=InnoDB;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'host' AND column_name = 'readiness') = 0, 'ALTER TABLE host ADD COLUMN readiness VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT ''''', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;
