-- The headers in which a secret may be sent.

-- +goose Up
ALTER TABLE tenant_secret ADD COLUMN headers TEXT NOT NULL DEFAULT '';
