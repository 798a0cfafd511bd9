-- +goose Up
-- What the module has announced, from all nodes. An id has the time of the node that gave it.
CREATE TABLE events (
  id          text PRIMARY KEY,
  topic       text NOT NULL,
  key         text NOT NULL,
  version     bigint NOT NULL,
  schema      bigint NOT NULL,
  time        bigint NOT NULL,
  trace       text NOT NULL,
  cause       text NOT NULL,
  subscribers text NOT NULL,
  data        bytea NOT NULL
);

-- Who has yet to get an event. Of two transactions that change a common row, the later one has the higher ids: numbers come from one
-- sequence without a cache. The shard says which node delivers.
CREATE SEQUENCE delivery_ids CACHE 1;
CREATE TABLE deliveries (
  id         bigint PRIMARY KEY,
  event      text NOT NULL,
  subscriber text NOT NULL,
  key        text NOT NULL,
  shard      bigint NOT NULL,
  replay     text NOT NULL,
  attempts   bigint NOT NULL,
  due        bigint NOT NULL,
  parked     bigint NOT NULL,
  reason     text NOT NULL
);
CREATE INDEX deliveries_of_key ON deliveries (subscriber, key, id);

-- What the module has handled, of any module's events.
CREATE TABLE inbox (
  event      text NOT NULL,
  subscriber text NOT NULL,
  replay     text NOT NULL,
  handled_at bigint NOT NULL,
  key        text NOT NULL,
  PRIMARY KEY (event, subscriber, replay)
);

-- The highest id that was forgotten.
CREATE TABLE forgotten (
  one  bigint PRIMARY KEY CHECK (one = 1),
  last text NOT NULL
);

-- Since when a subscriber of the module listens to a topic, in microseconds since 1970.
CREATE TABLE listening (
  subscriber text NOT NULL,
  topic      text NOT NULL,
  since      bigint NOT NULL,
  PRIMARY KEY (subscriber, topic)
);

-- Up to which event a subscriber has all the deliveries that it should have.
CREATE TABLE caught_up (
  subscriber text PRIMARY KEY,
  event      text NOT NULL
);

-- The last event that the log had at each start of a store in a file, which db copy brings along.
CREATE TABLE resumed (
  after text PRIMARY KEY
);

-- Deliveries that an operator has dropped.
CREATE TABLE dropped (
  event      text NOT NULL,
  subscriber text NOT NULL,
  PRIMARY KEY (event, subscriber)
);

-- What is to be announced at a time: one for each topic and key.
CREATE TABLE timers (
  topic   text NOT NULL,
  key     text NOT NULL,
  due     bigint NOT NULL,
  version bigint NOT NULL,
  schema  bigint NOT NULL,
  data    bytea NOT NULL,
  PRIMARY KEY (topic, key)
);
CREATE INDEX timers_by_due ON timers (due);

-- The nodes that deliver, and until when each is taken to be there, by the server's clock.
CREATE TABLE relays (
  node  text PRIMARY KEY,
  until timestamptz NOT NULL
);

-- How often an operator has changed deliveries: each node then reads anew what it has in memory.
CREATE TABLE desk_changes (
  one bigint PRIMARY KEY CHECK (one = 1),
  n   bigint NOT NULL
);
INSERT INTO desk_changes (one, n) VALUES (1, 0);

-- +goose Down
DROP TABLE desk_changes;
DROP TABLE relays;
DROP TABLE timers;
DROP TABLE dropped;
DROP TABLE resumed;
DROP TABLE caught_up;
DROP TABLE listening;
DROP TABLE forgotten;
DROP TABLE inbox;
DROP TABLE deliveries;
DROP SEQUENCE delivery_ids;
DROP TABLE events;
