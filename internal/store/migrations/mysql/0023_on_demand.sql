-- On-demand templates, indexes for large catalogs, and whether this database was upgraded from format 2.
-- schema_step is filled after the last step, so it is empty here only in a new database.
-- Every statement can be run twice.

-- +goose Up
INSERT INTO upgraded_from (format) SELECT 2 WHERE EXISTS (SELECT 1 FROM schema_step) AND NOT EXISTS (SELECT 1 FROM upgraded_from WHERE format = 2);

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'definition' AND index_name = 'definition_eager') = 0, 'ALTER TABLE definition ADD COLUMN on_demand TINYINT NOT NULL DEFAULT 0, ADD KEY definition_eager (on_demand, id), ADD KEY definition_shared_created (shared, created_us)', 'DO 0');
PREPARE change_key FROM @change;
EXECUTE change_key;
DEALLOCATE PREPARE change_key;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'placement' AND index_name = 'placement_created') = 0, 'ALTER TABLE placement ADD KEY placement_created (created_us)', 'DO 0');
PREPARE change_key FROM @change;
EXECUTE change_key;
DEALLOCATE PREPARE change_key;
