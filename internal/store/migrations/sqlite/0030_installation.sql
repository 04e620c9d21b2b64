-- The installation's identity and format, a counter for each store and host, and the object of each manifest.
-- schema_step is filled after the last step, so it is empty here only in a new database.

-- +goose Up
INSERT INTO upgraded_from (format) SELECT 3 WHERE EXISTS (SELECT 1 FROM schema_step) AND NOT EXISTS (SELECT 1 FROM upgraded_from WHERE format = 3);

CREATE TABLE IF NOT EXISTS installation (
	id INTEGER NOT NULL PRIMARY KEY,
	name TEXT NOT NULL,
	format INTEGER NOT NULL,
	recovered_us INTEGER NOT NULL,
	discard_us INTEGER NOT NULL
) STRICT;
INSERT INTO installation (id, name, format, recovered_us, discard_us)
SELECT 1, 'inst-' || LOWER(HEX(RANDOMBLOB(12))), CASE WHEN EXISTS (SELECT 1 FROM schema_step) THEN 3 ELSE 4 END, 0, 0 WHERE NOT EXISTS (SELECT 1 FROM installation);

CREATE TABLE IF NOT EXISTS installation_location (
	name BLOB NOT NULL PRIMARY KEY,
	counter INTEGER NOT NULL,
	problem TEXT NOT NULL,
	seen_installation BLOB NOT NULL,
	seen_counter INTEGER NOT NULL,
	accepted INTEGER NOT NULL,
	compared_us INTEGER NOT NULL
) STRICT;
CREATE INDEX IF NOT EXISTS installation_location_problem ON installation_location (problem);

ALTER TABLE durable_manifest ADD COLUMN object_id TEXT NOT NULL DEFAULT '';
ALTER TABLE durable_manifest ADD COLUMN artifact_id TEXT NOT NULL DEFAULT '';
CREATE INDEX IF NOT EXISTS durable_manifest_object_id ON durable_manifest (object_id);
CREATE INDEX IF NOT EXISTS durable_manifest_artifact_id ON durable_manifest (artifact_id);
