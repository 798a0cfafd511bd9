-- +holon portable
-- +goose Up
CREATE TABLE notes (
  id       bigserial PRIMARY KEY,
  owner    text NOT NULL,
  author   text NOT NULL,
  title    text NOT NULL UNIQUE,
  body     text NOT NULL,
  draft    boolean NOT NULL,
  added_at timestamptz NOT NULL DEFAULT now()
);
