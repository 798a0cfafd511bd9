-- +goose Up
-- The secret of device tokens. The table has one row, with the ID 1.
CREATE TABLE device_keys (
  id     bigint PRIMARY KEY,
  secret bytea NOT NULL
);

-- +goose Down
DROP TABLE device_keys;
