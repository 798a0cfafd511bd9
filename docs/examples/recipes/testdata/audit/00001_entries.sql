-- +holon portable
-- +goose Up
CREATE TABLE entries (
  id          bigserial PRIMARY KEY,
  topic       text NOT NULL,
  actor       text NOT NULL,
  api_key     text NOT NULL,
  recorded_at timestamptz NOT NULL,
  event       jsonb NOT NULL
);
