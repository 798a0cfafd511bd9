-- To change a table later, add a file 00002_….sql: one that has run does not run again.
-- text, bigint, boolean and bytea are the same in a file and on a PostgreSQL server. Keep a time as a bigint of microseconds.
-- +goose Up
CREATE TABLE invoices (
  id         text PRIMARY KEY,
  name       text NOT NULL,
  noticed    boolean NOT NULL,
  reminded   boolean NOT NULL,
  created_at bigint NOT NULL,
  version    bigint NOT NULL
);

-- +goose Down
DROP TABLE invoices;
