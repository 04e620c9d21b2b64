-- The identity of the object store that has the durable copies.

-- +goose Up
CREATE TABLE IF NOT EXISTS durable_store (
	id BIGINT NOT NULL PRIMARY KEY,
	store_id BLOB NOT NULL
) ENGINE=InnoDB;
