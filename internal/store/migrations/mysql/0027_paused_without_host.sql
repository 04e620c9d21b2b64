-- A paused sandbox may be on no host, and a durable copy records the generation on its host.
-- Every statement can be run twice.

-- +goose Up
ALTER TABLE sandbox DROP CONSTRAINT sandbox_host_known, ADD CONSTRAINT sandbox_host_known CHECK (LENGTH(host_id) > 0 OR state IN ('allocating', 'paused', 'terminating', 'terminated'));

SET @change = IF((SELECT COUNT(*) FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'durable_copy' AND column_name = 'host_generation') = 0, 'ALTER TABLE durable_copy ADD COLUMN host_generation BIGINT NOT NULL DEFAULT 0', 'DO 0');
PREPARE add_column FROM @change;
EXECUTE add_column;
DEALLOCATE PREPARE add_column;
