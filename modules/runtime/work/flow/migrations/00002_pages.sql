-- +goose Up
-- The name sorts after holon_flow_runs, because pg_restore --data-only loads tables in the order of their names.
CREATE TABLE holon_flow_runs_pages (
  key    text NOT NULL,
  flow   text NOT NULL,
  number bigint NOT NULL,
  data   text NOT NULL,
  PRIMARY KEY (key, flow, number),
  FOREIGN KEY (key, flow) REFERENCES holon_flow_runs (key, flow) ON DELETE CASCADE
);

-- The row is never changed. The table has no unique key, so that pg_repack leaves it alone.
CREATE TABLE holon_flow_marker (one bigint NOT NULL);
INSERT INTO holon_flow_marker (one) VALUES (1);
ALTER TABLE holon_flow_origin ADD COLUMN marker_id text NOT NULL DEFAULT '';
