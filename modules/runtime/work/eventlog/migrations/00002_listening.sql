-- +goose Up
-- Since when a subscriber of the module listens to a topic, in microseconds since 1970.
CREATE TABLE listening (
  subscriber text NOT NULL,
  topic      text NOT NULL,
  since      bigint NOT NULL,
  PRIMARY KEY (subscriber, topic)
) WITHOUT ROWID;

-- Up to which event a subscriber has all the deliveries that it should have. A release that does not know a subscriber makes none
-- for it.
CREATE TABLE caught_up (
  subscriber text PRIMARY KEY,
  event      text NOT NULL
) WITHOUT ROWID;

-- +goose Down
DROP TABLE caught_up;
DROP TABLE listening;
