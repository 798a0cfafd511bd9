-- +goose Up
CREATE TABLE schedule_keepers (
  name  text PRIMARY KEY,
  node  text NOT NULL,
  until timestamptz NOT NULL,
  asked bigint NOT NULL
);

-- +goose Down
DROP TABLE schedule_keepers;
