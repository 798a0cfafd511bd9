-- +goose Up
-- What the limits on wrong passwords remember, for all replicas. name is a hash of an account, a client or both.
CREATE TABLE guess_marks (
  name    text PRIMARY KEY,
  ends_at bigint NOT NULL
);
CREATE INDEX guess_marks_by_end ON guess_marks (ends_at);

-- +goose Down
DROP TABLE guess_marks;
