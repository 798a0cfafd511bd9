-- +goose Up
-- The messages that the module's inlets have stored. Their ids are not ordered by time, so the old ones are found by an index.
CREATE TABLE holon_inlet_receipts (
  inlet     text COLLATE "C" NOT NULL,
  source    text COLLATE "C" NOT NULL,
  id        text COLLATE "C" NOT NULL,
  stored_at bigint NOT NULL,
  PRIMARY KEY (inlet, source, id)
);
CREATE INDEX holon_inlet_receipts_by_time ON holon_inlet_receipts (stored_at);

-- +goose Down
DROP TABLE holon_inlet_receipts;
