-- Submissions are stored in the order of time (ADR 0014). Their ids are random, so with
-- the id for a primary key each answer went to another page of a week's table.
-- Every statement can be run twice.

-- +goose Up
SET @change = IF((SELECT COUNT(*) FROM information_schema.statistics WHERE table_schema = DATABASE() AND table_name = 'submission' AND index_name = 'submission_identity') = 0, 'ALTER TABLE submission DROP PRIMARY KEY, DROP KEY submission_created, ADD PRIMARY KEY (created_us, holder, id), ADD CONSTRAINT submission_identity UNIQUE (holder, id)', 'DO 0');
PREPARE change_key FROM @change;
EXECUTE change_key;
DEALLOCATE PREPARE change_key;
