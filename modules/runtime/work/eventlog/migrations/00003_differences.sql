-- +goose Up
-- What the event was about, for subscribers that can forget a key: '' for others and for receipts of earlier releases.
ALTER TABLE inbox ADD COLUMN key text NOT NULL DEFAULT '';

-- The last event that the log had at each of its starts. A file that was put back from a backup has none of those that came between
-- that and the next one, though others may have handled some.
CREATE TABLE resumed (
  after text PRIMARY KEY
) WITHOUT ROWID;

-- Deliveries that an operator has dropped: nobody makes up for those.
CREATE TABLE dropped (
  event      text NOT NULL,
  subscriber text NOT NULL,
  PRIMARY KEY (event, subscriber)
) WITHOUT ROWID;

-- +goose Down
DROP TABLE dropped;
DROP TABLE resumed;
ALTER TABLE inbox DROP COLUMN key;
