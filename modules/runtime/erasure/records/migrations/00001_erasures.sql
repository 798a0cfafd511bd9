-- +goose Up
CREATE TABLE holon_erasures (
  tenant       text PRIMARY KEY,
  sweep        bigint NOT NULL DEFAULT 0,
  step         bigint NOT NULL DEFAULT 0,
  export       bigint NOT NULL DEFAULT 0,
  requested_at bigint NOT NULL DEFAULT 0,
  completed_at bigint NOT NULL DEFAULT 0,
  done         bigint NOT NULL DEFAULT 0,
  deleted_rows bigint NOT NULL DEFAULT 0,
  closed_by    text NOT NULL DEFAULT '',
  claimed_by   text NOT NULL DEFAULT '',
  checksum     bigint NOT NULL DEFAULT 0
);

-- +goose Down
DROP TABLE holon_erasures;
