-- The tables and indexes of ../../peer, in column types that SQLite has too.
-- +goose Up
CREATE TABLE users (
  id          text PRIMARY KEY,
  name        text NOT NULL,
  email       text NOT NULL UNIQUE,
  order_count bigint NOT NULL DEFAULT 0,
  order_total bigint NOT NULL DEFAULT 0
);

CREATE TABLE orders (
  id         text PRIMARY KEY,
  user_id    text NOT NULL,
  status     text NOT NULL,
  currency   text NOT NULL,
  items      text NOT NULL,
  total      bigint NOT NULL,
  created_at bigint NOT NULL
);
CREATE INDEX orders_of_user ON orders (user_id, status, id);
CREATE INDEX orders_by_status ON orders (status, id);

CREATE TABLE idempotency_keys (
  user_id      text NOT NULL,
  key          text NOT NULL,
  request_hash bytea NOT NULL,
  response     bytea NOT NULL,
  created_at   bigint NOT NULL,
  PRIMARY KEY (user_id, key)
);
CREATE INDEX idempotency_keys_by_age ON idempotency_keys (created_at);
