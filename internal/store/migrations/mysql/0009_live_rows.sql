-- The keys of live operations, Nodes and force stops are no longer unique, for the
-- reason of step 7 (ADR 0014). Every statement can be run twice.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'operation' AND index_name = 'operation_unfinished') = 0, 'ALTER TABLE operation DROP KEY operation_one_unfinished, ADD KEY operation_unfinished (live_workspace_id)', 'DO 0');
PREPARE change_key FROM @change;
EXECUTE change_key;
DEALLOCATE PREPARE change_key;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'node' AND index_name = 'node_current') = 0, 'ALTER TABLE node DROP KEY node_one_current, ADD KEY node_current (live_workspace_id)', 'DO 0');
PREPARE change_key FROM @change;
EXECUTE change_key;
DEALLOCATE PREPARE change_key;

SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'force_stop' AND index_name = 'force_stop_unfinished') = 0, 'ALTER TABLE force_stop DROP KEY force_stop_one_unfinished, ADD KEY force_stop_unfinished (live_workspace_id)', 'DO 0');
PREPARE change_key FROM @change;
EXECUTE change_key;
DEALLOCATE PREPARE change_key;
