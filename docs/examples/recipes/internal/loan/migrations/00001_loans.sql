-- +holon portable
-- +goose Up
CREATE TABLE loans (
  id          text PRIMARY KEY,
  book        text NOT NULL,
  email       text NOT NULL,
  returned_at timestamptz
);

CREATE TABLE totals (
  book  text PRIMARY KEY,
  loans bigint NOT NULL
);
