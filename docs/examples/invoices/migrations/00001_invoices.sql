-- +goose Up
CREATE TABLE invoices (
  order_id text PRIMARY KEY,
  total    bigint NOT NULL
);

-- +goose Down
DROP TABLE invoices;
