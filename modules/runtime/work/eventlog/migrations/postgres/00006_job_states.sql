-- +goose Up
-- attempt is 0 while the job does not run. crashes counts the processes that have died during the job. failure is a result that the
-- publisher has not fetched yet.
ALTER TABLE holon_claims
  ADD COLUMN attempt bigint NOT NULL DEFAULT 0,
  ADD COLUMN crashes bigint NOT NULL DEFAULT 0,
  ADD COLUMN failure text NOT NULL DEFAULT '';

-- +goose Down
ALTER TABLE holon_claims DROP COLUMN attempt, DROP COLUMN crashes, DROP COLUMN failure;
