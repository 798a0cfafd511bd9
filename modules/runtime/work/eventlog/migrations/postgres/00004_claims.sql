-- +goose Up
-- Which node works on an event that takes long, and until when that holds by the server's clock.
CREATE TABLE holon_claims (
  event      text NOT NULL,
  subscriber text NOT NULL,
  replay     text NOT NULL,
  holder     text NOT NULL,
  until      timestamptz NOT NULL,
  PRIMARY KEY (event, subscriber, replay)
);

-- +goose Down
DROP TABLE holon_claims;
