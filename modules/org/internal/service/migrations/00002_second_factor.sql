-- +holon portable
-- +goose Up
ALTER TABLE orgs ADD COLUMN require_second_factor boolean NOT NULL DEFAULT false;
