-- +goose Up
CREATE TABLE payments (
  order_id text PRIMARY KEY,
  state    text NOT NULL
);

-- +goose Down
DROP TABLE payments;
