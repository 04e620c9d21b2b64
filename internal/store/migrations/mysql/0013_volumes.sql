-- Volumes, and the sandboxes of each create request id. Every statement can be run twice.

-- +goose Up
CREATE TABLE IF NOT EXISTS volume (
	name VARBINARY(128) NOT NULL PRIMARY KEY,
	id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	size_bytes BIGINT NOT NULL,
	host_id VARBINARY(128) NOT NULL,
	sandbox_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	state VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL,
	version BIGINT NOT NULL,
	created_us BIGINT NOT NULL,
	CONSTRAINT volume_state_valid CHECK (state IN ('unplaced', 'creating', 'ready', 'lost', 'deleting', 'gone')),
	KEY volume_host (host_id),
	KEY volume_state (state)
) ENGINE=InnoDB;

CREATE TABLE IF NOT EXISTS sandbox_request (
	sandbox_id VARCHAR(64) CHARACTER SET ascii COLLATE ascii_bin NOT NULL PRIMARY KEY,
	request_id VARBINARY(190) NOT NULL,
	KEY sandbox_request_id (request_id)
) ENGINE=InnoDB;
INSERT IGNORE INTO sandbox_request (sandbox_id, request_id) SELECT s.id, u.id FROM submission u JOIN sandbox s ON s.id = CONVERT(u.answer USING ascii) COLLATE ascii_bin WHERE u.holder = 'sandbox_create';
