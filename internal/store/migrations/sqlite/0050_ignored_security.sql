-- Up to 0.6.0, a create's security context had no effect if its template had one. The two are merged now, so this
-- sets aside the contexts that never applied: a resume or a copy needs the privileges that the sandbox really has.

-- +goose Up
UPDATE sandbox SET request = CAST(REPLACE(CAST(request AS TEXT), '"security_context":{', '"ignored_security_context":{') AS BLOB)
	WHERE INSTR(CAST(request AS TEXT), '"security_context":{') > 0
	AND template_id IN (SELECT id FROM definition WHERE INSTR(CAST(definition.request AS TEXT), '"security_context":{') > 0);
UPDATE snapshot SET request = CAST(REPLACE(CAST(request AS TEXT), '"security_context":{', '"ignored_security_context":{') AS BLOB)
	WHERE INSTR(CAST(request AS TEXT), '"security_context":{') > 0
	AND template_id IN (SELECT id FROM definition WHERE INSTR(CAST(definition.request AS TEXT), '"security_context":{') > 0);
