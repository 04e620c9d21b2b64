-- A template's tag can be any name of a container image.

-- +goose Up
ALTER TABLE template_tag MODIFY name VARBINARY(255) NOT NULL, MODIFY tag VARBINARY(128) NOT NULL;
