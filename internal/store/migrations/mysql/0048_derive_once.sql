-- Fills in what releases up to 0.4.0 did not record: a sandbox's cause and loss, which follow from its reason and
-- its marks, the object of a manifest, and a job's plan.

-- +goose Up
UPDATE sandbox SET wish = CONCAT('{"cause":"', CASE
		WHEN state IN ('terminating', 'terminated') THEN CASE
			WHEN reason = 'request' THEN 'request'
			WHEN reason = 'timeout' OR INSTR(reason, 'timeout:') = 1 THEN 'timeout'
			WHEN reason = 'drained' OR INSTR(reason, 'drained:') = 1 THEN 'drain'
			WHEN INSTR(reason, 'lost') = 1 THEN 'lost'
			WHEN reason = 'its create was lost' OR INSTR(reason, 'failed: ') = 1 THEN 'failed'
			ELSE 'host' END
		WHEN INSTR(wish, '"by_host":true') > 0 THEN 'host'
		WHEN INSTR(wish, '"idle":true') > 0 THEN 'idle'
		WHEN INSTR(wish, '"move":{') > 0 THEN 'drain'
		WHEN INSTR(wish, '"timeout":true') > 0 THEN 'timeout'
		ELSE 'request' END, '"', CASE
		WHEN INSTR(reason, 'runtime_failed: the sandbox''s virtual machine crashed') = 1 AND INSTR(reason, 'its last autosave') > 0 THEN ',"loss":"crash"'
		WHEN INSTR(reason, 'memory_image_damaged: ') = 1 THEN ',"loss":"salvaged"'
		WHEN INSTR(reason, 'memory_image_damaged') > 0 THEN ',"loss":"damage"'
		ELSE '' END, CASE WHEN LENGTH(wish) > 2 THEN CONCAT(',', SUBSTR(wish, 2)) ELSE '}' END)
	WHERE INSTR(wish, '"cause":') = 0 AND (LENGTH(wish) > 2 OR LENGTH(reason) > 0 OR state IN ('terminating', 'terminated'));
UPDATE durable_manifest m JOIN durable_copy c ON c.manifest = m.name SET m.object_id = c.id WHERE m.object_id = '';
UPDATE job SET plan = '{}' WHERE LENGTH(plan) = 0;
