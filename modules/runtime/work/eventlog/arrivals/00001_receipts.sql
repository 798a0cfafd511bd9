-- +goose Up
-- The messages that the module's inlets have stored. Their ids are not ordered by time, so the old ones are found by an index.
CREATE TABLE holon_inlet_receipts (
  inlet     text NOT NULL,
  source    text NOT NULL,
  id        text NOT NULL,
  stored_at bigint NOT NULL,
  PRIMARY KEY (inlet, source, id)
) WITHOUT ROWID;
CREATE INDEX holon_inlet_receipts_by_time ON holon_inlet_receipts (stored_at);

-- +goose Down
DROP TABLE holon_inlet_receipts;
