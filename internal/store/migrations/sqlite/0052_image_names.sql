-- A template's tag can be any name of a container image. Only MySQL's columns have a length.

-- +goose Up
SELECT 1;
