-- +goose Up
-- The jobs that have started and not ended. until is in seconds since 1970. attempt is 0 while the job does not run. crashes counts the
-- processes that have died during the job. failure is a result that the publisher has not fetched yet.
CREATE TABLE holon_claims (
  event      text NOT NULL,
  subscriber text NOT NULL,
  replay     text NOT NULL,
  holder     text NOT NULL,
  until      real NOT NULL,
  attempt    bigint NOT NULL DEFAULT 0,
  crashes    bigint NOT NULL DEFAULT 0,
  failure    text NOT NULL DEFAULT '',
  PRIMARY KEY (event, subscriber, replay)
) WITHOUT ROWID;

-- +goose Down
DROP TABLE holon_claims;
