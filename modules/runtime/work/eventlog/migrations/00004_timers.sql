-- +goose Up
-- What is to be announced at a time: one for each topic and key.
CREATE TABLE timers (
  topic   text NOT NULL,
  key     text NOT NULL,
  due     bigint NOT NULL,
  version bigint NOT NULL,
  schema  bigint NOT NULL,
  data    blob NOT NULL,
  PRIMARY KEY (topic, key)
);
CREATE INDEX timers_by_due ON timers (due);

-- +goose Down
DROP TABLE timers;
