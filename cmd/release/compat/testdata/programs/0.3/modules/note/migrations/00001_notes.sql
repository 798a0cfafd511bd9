-- To change a table later, add a file 00002_….sql: one that has run does not run again.
-- Write PostgreSQL's types. The next line makes them work in a file too.
-- +holon portable
-- +goose Up
CREATE TABLE notes (
  id       text PRIMARY KEY,
  name     text NOT NULL,
  noticed  boolean NOT NULL,
  reminded boolean NOT NULL
);

-- +goose Down
DROP TABLE notes;
