-- +goose Up
-- The traceparent of the request that has set the timer. The timer's event continues that trace.
ALTER TABLE timers ADD COLUMN trace text NOT NULL DEFAULT '';

-- +goose Down
ALTER TABLE timers DROP COLUMN trace;
