-- +goose Up
-- An index of the events by their keys. It is a table, because SQLite cannot build an index while others write. keytable.go fills it.
CREATE TABLE holon_event_keys (
  plain_key text NOT NULL,
  event     text NOT NULL,
  PRIMARY KEY (plain_key, event)
) WITHOUT ROWID;

-- holon_event_keys has every event up to this one.
CREATE TABLE holon_event_keys_end (
  one  INTEGER PRIMARY KEY CHECK (one = 1),
  last text NOT NULL
);

-- +goose Down
DROP TABLE holon_event_keys_end;
DROP TABLE holon_event_keys;
