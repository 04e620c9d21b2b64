-- Durable copies of saved state, the manifests in the object store, and data on hosts that do not hold it.
-- Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS durable_copy (
	id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	kind VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	tenant VARBINARY(36) NOT NULL,
	name VARBINARY(128) NOT NULL,
	manifest VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	writer VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	generation BIGINT NOT NULL,
	as_of_us BIGINT NOT NULL,
	size_bytes BIGINT NOT NULL,
	with_memory TINYINT NOT NULL,
	artifact_id VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	needs BLOB NOT NULL,
	damage VARBINARY(512) NOT NULL,
	error VARBINARY(512) NOT NULL,
	failures BIGINT NOT NULL,
	retry_us BIGINT NOT NULL,
	PRIMARY KEY (id),
	KEY durable_copy_writer (writer),
	KEY durable_copy_tenant (tenant),
	KEY durable_copy_artifact_id (artifact_id)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS durable_manifest (
	name VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	status VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	lock_name VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	changed_us BIGINT NOT NULL,
	PRIMARY KEY (name),
	KEY durable_manifest_status (status)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS durable_spare (
	id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	host_id VARBINARY(128) NOT NULL,
	kind VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	generation BIGINT NOT NULL,
	lock_name VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	used_us BIGINT NOT NULL,
	PRIMARY KEY (id, host_id),
	KEY durable_spare_host_id (host_id)
) ENGINE=InnoDB;
