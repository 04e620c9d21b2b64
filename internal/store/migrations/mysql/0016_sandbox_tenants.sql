-- Sandboxes, snapshots and volumes belong to a tenant, and running time is recorded.
-- The empty tenant is the operator's. Every statement can be run twice.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'sandbox' AND column_name = 'tenant') = 0, 'ALTER TABLE sandbox ADD COLUMN tenant VARBINARY(36) NOT NULL DEFAULT \'\', ADD COLUMN running_since_us BIGINT NOT NULL DEFAULT 0, ADD COLUMN ended_paused TINYINT NOT NULL DEFAULT 0, ADD KEY sandbox_tenant (tenant, state, created_us, id)', 'DO 0');
PREPARE add_tenant FROM @change;
EXECUTE add_tenant;
DEALLOCATE PREPARE add_tenant;
UPDATE sandbox SET running_since_us = changed_us WHERE state IN ('running', 'pausing', 'rolling_back') AND running_since_us = 0;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'snapshot' AND column_name = 'tenant') = 0, 'ALTER TABLE snapshot ADD COLUMN tenant VARBINARY(36) NOT NULL DEFAULT \'\', ADD KEY snapshot_tenant (tenant, id)', 'DO 0');
PREPARE add_tenant FROM @change;
EXECUTE add_tenant;
DEALLOCATE PREPARE add_tenant;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'volume' AND column_name = 'tenant') = 0, 'ALTER TABLE volume ADD COLUMN tenant VARBINARY(36) NOT NULL DEFAULT \'\', DROP PRIMARY KEY, ADD PRIMARY KEY (tenant, name)', 'DO 0');
PREPARE add_tenant FROM @change;
EXECUTE add_tenant;
DEALLOCATE PREPARE add_tenant;

CREATE TABLE IF NOT EXISTS usage_interval (
	ended_us BIGINT NOT NULL,
	sandbox_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	started_us BIGINT NOT NULL,
	tenant VARBINARY(36) NOT NULL,
	milli_cpu BIGINT NOT NULL,
	mem_bytes BIGINT NOT NULL,
	disk_bytes BIGINT NOT NULL,
	PRIMARY KEY (ended_us, sandbox_id),
	KEY usage_interval_tenant (tenant, ended_us)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS quota_lock (
	tenant VARBINARY(36) NOT NULL PRIMARY KEY
) ENGINE=InnoDB;
