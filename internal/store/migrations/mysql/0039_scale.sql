-- Counters, sums and indexes that keep requests and frequent tasks from reading all rows.

-- +goose Up
CREATE TABLE IF NOT EXISTS counter (
	tenant VARBINARY(36) NOT NULL,
	name VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	objects BIGINT NOT NULL,
	milli_cpu BIGINT NOT NULL,
	mem_bytes BIGINT NOT NULL,
	disk_bytes BIGINT NOT NULL,
	PRIMARY KEY (tenant, name)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS sandbox_label (
	entry VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	sandbox_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	PRIMARY KEY (entry)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS usage_hour (
	hour_us BIGINT NOT NULL,
	tenant VARBINARY(36) NOT NULL,
	throughout BIGINT NOT NULL,
	seconds DOUBLE NOT NULL,
	milli_cpu_seconds DOUBLE NOT NULL,
	mem_byte_seconds DOUBLE NOT NULL,
	disk_byte_seconds DOUBLE NOT NULL,
	PRIMARY KEY (hour_us, tenant, throughout),
	KEY usage_hour_tenant (tenant, hour_us)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS host_artifacts (
	host_id VARBINARY(128) NOT NULL,
	list LONGBLOB NOT NULL,
	PRIMARY KEY (host_id)
) ENGINE=InnoDB;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'installation' AND column_name = 'counted_us') = 0, 'ALTER TABLE installation ADD COLUMN counted_us BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'installation' AND column_name = 'summed_us') = 0, 'ALTER TABLE installation ADD COLUMN summed_us BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'host' AND column_name = 'returned_us') = 0, 'ALTER TABLE host ADD COLUMN returned_us BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'sandbox' AND column_name = 'timeout_set_us') = 0, 'ALTER TABLE sandbox ADD COLUMN timeout_set_us BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'host' AND column_name = 'artifacts_digest') = 0, 'ALTER TABLE host ADD COLUMN artifacts_digest VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT ''''', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'sandbox' AND index_name = 'sandbox_due') = 0, 'ALTER TABLE sandbox ADD KEY sandbox_due (state, expires_us), ADD KEY sandbox_host_state (host_id, state, changed_us), LOCK=NONE', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'snapshot' AND index_name = 'snapshot_due') = 0, 'ALTER TABLE snapshot ADD KEY snapshot_due (state, expires_us), ADD KEY snapshot_host_state (host_id, state, changed_us), LOCK=NONE', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'volume' AND index_name = 'volume_id') = 0, 'ALTER TABLE volume ADD KEY volume_id (id), ADD KEY volume_sandbox (sandbox_id), LOCK=NONE', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'durable_copy' AND index_name = 'durable_copy_damage') = 0, 'ALTER TABLE durable_copy ADD KEY durable_copy_damage (damage), ADD KEY durable_copy_failures (failures), LOCK=NONE', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'durable_manifest' AND index_name = 'durable_manifest_changed') = 0, 'ALTER TABLE durable_manifest ADD KEY durable_manifest_changed (status, changed_us), LOCK=NONE', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'artifact' AND index_name = 'artifact_changed') = 0, 'ALTER TABLE artifact ADD KEY artifact_changed (state, changed_us), LOCK=NONE', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'definition' AND index_name = 'definition_changed') = 0, 'ALTER TABLE definition ADD KEY definition_changed (state, changed_us), ADD KEY definition_superseded (superseded_us), LOCK=NONE', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'placement' AND index_name = 'placement_created') = 0, 'ALTER TABLE placement ADD KEY placement_created (created_us), LOCK=NONE', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'usage_interval' AND index_name = 'usage_interval_started') = 0, 'ALTER TABLE usage_interval ADD KEY usage_interval_started (started_us), LOCK=NONE', 'DO 0');
PREPARE alter_table FROM @change;
EXECUTE alter_table;
DEALLOCATE PREPARE alter_table;
