-- The key of pending executions is no longer unique (ADR 0014): InnoDB's check locks
-- the gaps beside a value that comes again, and with them other Workspaces' dispatches.
-- Every statement can be run twice.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'execution' AND index_name = 'execution_pending') = 0, 'ALTER TABLE execution DROP KEY execution_one_pending, ADD KEY execution_pending (live_workspace_id)', 'DO 0');
PREPARE change_key FROM @change;
EXECUTE change_key;
DEALLOCATE PREPARE change_key;
