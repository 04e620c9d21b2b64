-- The cards of each sandbox, and their sums for quotas.

-- +goose Up
ALTER TABLE sandbox ADD COLUMN gpus INTEGER NOT NULL DEFAULT 0;
ALTER TABLE counter ADD COLUMN gpus INTEGER NOT NULL DEFAULT 0;
