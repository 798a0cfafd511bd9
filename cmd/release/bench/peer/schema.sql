-- The tables and indexes that holon's modules user and order need for an order, with PostgreSQL's own types.
CREATE TABLE users (
  id          uuid PRIMARY KEY,
  name        text NOT NULL,
  email       text NOT NULL UNIQUE,
  order_count bigint NOT NULL DEFAULT 0,
  order_total bigint NOT NULL DEFAULT 0
);

CREATE TABLE orders (
  id         uuid PRIMARY KEY,
  user_id    uuid NOT NULL,
  status     text NOT NULL,
  currency   text NOT NULL,
  items      json NOT NULL,
  total      bigint NOT NULL,
  created_at timestamptz NOT NULL
);
CREATE INDEX orders_of_user ON orders (user_id, status, id);
CREATE INDEX orders_by_status ON orders (status, id);

CREATE TABLE idempotency_keys (
  user_id      uuid NOT NULL,
  key          text NOT NULL,
  request_hash bytea NOT NULL,
  response     bytea NOT NULL,
  created_at   timestamptz NOT NULL DEFAULT now(),
  PRIMARY KEY (user_id, key)
);
CREATE INDEX idempotency_keys_by_age ON idempotency_keys (created_at);

-- The orders that are already counted in their user's totals.
CREATE TABLE counted_orders (
  user_id  uuid NOT NULL,
  order_id uuid NOT NULL,
  PRIMARY KEY (user_id, order_id)
);
