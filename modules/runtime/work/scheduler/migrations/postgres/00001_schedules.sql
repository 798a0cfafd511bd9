-- +goose Up
CREATE TABLE schedules (
  name    text PRIMARY KEY,
  spec    text NOT NULL,
  next    bigint NOT NULL,
  began   bigint NOT NULL,
  ended   bigint NOT NULL,
  outcome text NOT NULL
);

-- +goose Down
DROP TABLE schedules;
