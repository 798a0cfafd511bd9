-- +goose Up
CREATE TABLE holon_flow_runs (
  key     text NOT NULL,
  flow    text NOT NULL,
  version bigint NOT NULL,
  status  text NOT NULL,
  since   bigint NOT NULL,
  expires bigint NOT NULL,
  problem text NOT NULL,
  data    text NOT NULL,
  PRIMARY KEY (key, flow)
);
CREATE INDEX holon_flow_runs_by_status ON holon_flow_runs (status, since);
CREATE INDEX holon_flow_runs_by_expiry ON holon_flow_runs (expires) WHERE expires > 0;

CREATE TABLE holon_flow_origin (
  one         bigint PRIMARY KEY,
  store_id    text NOT NULL,
  row_id      text NOT NULL,
  restored_at bigint NOT NULL
);
