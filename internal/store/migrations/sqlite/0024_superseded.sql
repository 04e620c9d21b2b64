-- When a template lost its last name to another template, or 0.

-- +goose Up
ALTER TABLE definition ADD COLUMN superseded_us INTEGER NOT NULL DEFAULT 0;
