-- +holon portable
-- +goose Up
CREATE TABLE documents (
  foundation     text NOT NULL DEFAULT NULLIF(current_setting('app.foundation'), ''),
  id             text PRIMARY KEY, -- also the file's key in the bucket
  application_id bigint NOT NULL,
  name           text NOT NULL,
  content_type   text NOT NULL,
  bytes          bigint NOT NULL CHECK (bytes >= 0),
  created_at     timestamptz NOT NULL DEFAULT now(),
  UNIQUE (foundation, application_id, name)
);
ALTER TABLE documents ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON documents USING (foundation = current_setting('app.foundation'));
