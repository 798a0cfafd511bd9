-- +holon portable
-- +goose Up
CREATE TABLE documents (
  org            uuid NOT NULL DEFAULT current_setting('app.org')::uuid,
  id             text PRIMARY KEY, -- also the file's name in the bucket
  application_id bigint NOT NULL,
  name           text NOT NULL,
  content_type   text NOT NULL,
  bytes          bigint NOT NULL CHECK (bytes >= 0),
  created_at     timestamptz NOT NULL DEFAULT now(),
  UNIQUE (org, application_id, name)
);
ALTER TABLE documents ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON documents USING (org = current_setting('app.org')::uuid);
