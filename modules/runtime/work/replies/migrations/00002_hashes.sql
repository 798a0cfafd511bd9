-- +goose Up
-- The column is NULL in a claim, and in a reply that a release without it has stored.
ALTER TABLE stored_replies ADD COLUMN hashes bytea;
