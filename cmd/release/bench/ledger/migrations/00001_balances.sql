-- +goose Up
CREATE TABLE balances (
  account bigint PRIMARY KEY,
  balance bigint NOT NULL
);

-- +goose Down
DROP TABLE balances;
