-- The installation's identity and format, a counter for each store and host, and the object of each manifest.
-- schema_step is filled after the last step, so it is empty here only in a new database.
-- Every statement can be run twice.

-- +goose Up
INSERT INTO upgraded_from (format) SELECT 3 WHERE EXISTS (SELECT 1 FROM schema_step) AND NOT EXISTS (SELECT 1 FROM upgraded_from WHERE format = 3);

CREATE TABLE IF NOT EXISTS installation (
	id BIGINT NOT NULL PRIMARY KEY,
	name VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	format BIGINT NOT NULL,
	recovered_us BIGINT NOT NULL,
	discard_us BIGINT NOT NULL
) ENGINE=InnoDB;
INSERT INTO installation (id, name, format, recovered_us, discard_us)
SELECT 1, CONCAT('inst-', LEFT(SHA2(CONCAT(UUID(), RAND()), 256), 24)), CASE WHEN EXISTS (SELECT 1 FROM schema_step) THEN 3 ELSE 4 END, 0, 0 WHERE NOT EXISTS (SELECT 1 FROM installation);

CREATE TABLE IF NOT EXISTS installation_location (
	name VARBINARY(1536) NOT NULL PRIMARY KEY,
	counter BIGINT NOT NULL,
	problem VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	seen_installation VARBINARY(64) NOT NULL,
	seen_counter BIGINT NOT NULL,
	accepted TINYINT NOT NULL,
	compared_us BIGINT NOT NULL,
	KEY installation_location_problem (problem)
) ENGINE=InnoDB;

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'durable_manifest' AND column_name = 'object_id') = 0, 'ALTER TABLE durable_manifest ADD COLUMN object_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT '''', ADD COLUMN artifact_id VARCHAR(128) CHARACTER SET ascii COLLATE ascii_bin NOT NULL DEFAULT '''', ADD KEY durable_manifest_object_id (object_id), ADD KEY durable_manifest_artifact_id (artifact_id)', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;
