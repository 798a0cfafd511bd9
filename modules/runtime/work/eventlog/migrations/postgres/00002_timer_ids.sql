-- +goose Up
-- A timer has an id, which its event carries: restored from a backup, the timer goes off again, and subscribers know it by that id.
-- A timer of an earlier release gets one that is the same in every copy of the store, and sorts before all event ids.
ALTER TABLE timers ADD COLUMN id text NOT NULL DEFAULT '';
UPDATE timers SET id = '0-' || due || '-' || topic || '-' || key;
ALTER TABLE events ADD COLUMN timer text NOT NULL DEFAULT '';

-- +goose Down
ALTER TABLE events DROP COLUMN timer;
ALTER TABLE timers DROP COLUMN id;
