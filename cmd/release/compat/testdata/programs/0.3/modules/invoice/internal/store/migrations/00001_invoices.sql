-- To change a table later, add a file 00002_….sql: one that has run does not run again.
-- Write PostgreSQL's types. The next line makes them work in a file too.
-- +holon portable
-- +goose Up
CREATE TABLE invoices (
  id         bigserial PRIMARY KEY,
  name       text NOT NULL,
  noticed    boolean NOT NULL DEFAULT false,
  reminded   boolean NOT NULL DEFAULT false,
  created_at timestamptz NOT NULL DEFAULT now(),
  version    bigint NOT NULL DEFAULT 1
);

-- +goose Down
DROP TABLE invoices;
