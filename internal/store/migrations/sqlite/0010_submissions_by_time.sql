-- This step changes MySQL only. SQLite already stores rows in the order of their arrival.

-- +goose Up
