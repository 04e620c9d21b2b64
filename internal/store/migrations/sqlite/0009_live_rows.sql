-- This step changes MySQL only. SQLite has no gap locks, and keeps its unique keys.

-- +goose Up
