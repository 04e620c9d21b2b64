-- On-demand templates, indexes for large catalogs, and whether this database was upgraded from format 2.
-- schema_step is filled after the last step, so it is empty here only in a new database.

-- +goose Up
INSERT INTO upgraded_from (format) SELECT 2 WHERE EXISTS (SELECT 1 FROM schema_step) AND NOT EXISTS (SELECT 1 FROM upgraded_from WHERE format = 2);
ALTER TABLE definition ADD COLUMN on_demand INTEGER NOT NULL DEFAULT 0;
CREATE INDEX IF NOT EXISTS definition_eager ON definition (on_demand, id);
CREATE INDEX IF NOT EXISTS placement_created ON placement (created_us);
CREATE INDEX IF NOT EXISTS definition_shared_created ON definition (shared, created_us);
CREATE INDEX IF NOT EXISTS definition_state ON definition (state, created_us);
CREATE INDEX IF NOT EXISTS artifact_state ON artifact (state, id);
