-- +holon portable
-- +goose Up
CREATE TABLE loans (id text PRIMARY KEY, book text NOT NULL, reader text NOT NULL, returned_at timestamptz, problem text NOT NULL DEFAULT '');
CREATE TABLE totals (book text PRIMARY KEY, loans bigint NOT NULL);
