-- Finalizes every upgrade up to step 46, because no release before 0.6.0 may run beside this one.
-- Snapshots that were stored without a family get one, and their shared bytes are counted again.

-- +goose Up
UPDATE durable_copy SET family = COALESCE((SELECT sandbox_id FROM snapshot WHERE snapshot.id = durable_copy.id), ''), stored_us = as_of_us, recount = 1
	WHERE family = '' AND kind = 'snapshot' AND manifest <> '';
UPDATE installation SET format = 4, finalized_step = 46 WHERE finalized_step < 46;
