-- Fills in what releases up to 0.4.0 did not record: a sandbox's cause and loss, which follow from its reason and
-- its marks, the object of a manifest, and a job's plan.

-- +goose Up
UPDATE sandbox SET wish = CAST('{"cause":"' || CASE
		WHEN state IN ('terminating', 'terminated') THEN CASE
			WHEN CAST(reason AS TEXT) = 'request' THEN 'request'
			WHEN CAST(reason AS TEXT) = 'timeout' OR INSTR(CAST(reason AS TEXT), 'timeout:') = 1 THEN 'timeout'
			WHEN CAST(reason AS TEXT) = 'drained' OR INSTR(CAST(reason AS TEXT), 'drained:') = 1 THEN 'drain'
			WHEN INSTR(CAST(reason AS TEXT), 'lost') = 1 THEN 'lost'
			WHEN CAST(reason AS TEXT) = 'its create was lost' OR INSTR(CAST(reason AS TEXT), 'failed: ') = 1 THEN 'failed'
			ELSE 'host' END
		WHEN INSTR(CAST(wish AS TEXT), '"by_host":true') > 0 THEN 'host'
		WHEN INSTR(CAST(wish AS TEXT), '"idle":true') > 0 THEN 'idle'
		WHEN INSTR(CAST(wish AS TEXT), '"move":{') > 0 THEN 'drain'
		WHEN INSTR(CAST(wish AS TEXT), '"timeout":true') > 0 THEN 'timeout'
		ELSE 'request' END || '"' || CASE
		WHEN INSTR(CAST(reason AS TEXT), 'runtime_failed: the sandbox''s virtual machine crashed') = 1 AND INSTR(CAST(reason AS TEXT), 'its last autosave') > 0 THEN ',"loss":"crash"'
		WHEN INSTR(CAST(reason AS TEXT), 'memory_image_damaged: ') = 1 THEN ',"loss":"salvaged"'
		WHEN INSTR(CAST(reason AS TEXT), 'memory_image_damaged') > 0 THEN ',"loss":"damage"'
		ELSE '' END || CASE WHEN LENGTH(wish) > 2 THEN ',' || SUBSTR(CAST(wish AS TEXT), 2) ELSE '}' END AS BLOB)
	WHERE INSTR(CAST(wish AS TEXT), '"cause":') = 0 AND (LENGTH(wish) > 2 OR LENGTH(reason) > 0 OR state IN ('terminating', 'terminated'));
UPDATE durable_manifest SET object_id = c.id FROM durable_copy c WHERE c.manifest = durable_manifest.name AND durable_manifest.object_id = '';
UPDATE job SET plan = CAST('{}' AS BLOB) WHERE LENGTH(plan) = 0;
