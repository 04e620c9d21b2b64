-- Lists read a page of sandboxes from this index. Every statement can be run twice.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'sandbox' AND index_name = 'sandbox_created') = 0, 'ALTER TABLE sandbox ADD KEY sandbox_created (state, created_us, id)', 'DO 0');
PREPARE change_key FROM @change;
EXECUTE change_key;
DEALLOCATE PREPARE change_key;
