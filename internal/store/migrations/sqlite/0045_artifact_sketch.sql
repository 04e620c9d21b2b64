-- A sample of each artifact's chunks, from which masters estimate how much of it a host already has.

-- +goose Up
ALTER TABLE artifact_store ADD COLUMN sketch TEXT NOT NULL DEFAULT '';
