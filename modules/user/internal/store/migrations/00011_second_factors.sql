-- +goose Up
-- The kinds of the account's second factors, sorted, with blanks between them.
--
-- Release 0.6 knows no factors, and may share this table. The constraint keeps it from opening a session without one: before 0.6 signs in
-- an account that is marked unused, it clears the mark, and that now fails. So an account with a factor always has the mark.
ALTER TABLE accounts ADD COLUMN factors text NOT NULL DEFAULT ''
  CONSTRAINT second_factor_needs_a_newer_release CHECK (factors = '' OR unused);

-- The SHA-256 of the tickets that have been used, until no such ticket can be valid.
CREATE TABLE used_tickets (
  digest     bytea NOT NULL PRIMARY KEY,
  kept_until bigint NOT NULL
);
CREATE INDEX used_tickets_by_age ON used_tickets (kept_until);

-- +goose Down
DROP TABLE used_tickets;
ALTER TABLE accounts DROP COLUMN factors;
