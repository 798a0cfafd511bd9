-- +goose Up
-- What the release that last started here has declared, and what its predecessors have left. Package release has the formats.
CREATE TABLE holon_release (
  one      INTEGER PRIMARY KEY CHECK (one = 1),
  digest   text NOT NULL,
  history  text NOT NULL,
  declared text NOT NULL
);

-- +goose Down
DROP TABLE holon_release;
