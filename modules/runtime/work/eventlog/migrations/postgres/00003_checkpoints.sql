-- +goose Up
-- Up to which event a log or an inbox has agreed with its counterpart. A restore takes the row back with the rest of the data, so the
-- comparison after it begins early enough.
CREATE TABLE holon_checkpoints (
  name  text PRIMARY KEY,
  event text NOT NULL
);

-- +goose Down
DROP TABLE holon_checkpoints;
