-- To change a table later, add a file 00002_….sql. A migration that has run does not run again.
-- Use PostgreSQL's column types. The next line makes holon translate them for SQLite.
-- +holon portable
-- +goose Up
CREATE TABLE pages (
  id      bigserial PRIMARY KEY,
  name    text NOT NULL,
  noticed boolean NOT NULL DEFAULT false
);
