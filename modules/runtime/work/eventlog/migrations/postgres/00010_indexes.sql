-- +goose Up
-- A small table gets its indexes here. A running node builds those of a large table, without stopping its writes. indexes.go has the same
-- definitions, and says what they are for. The three bytes are U+FDD0, which separates a key from its tenant.
-- +goose StatementBegin
DO $$
BEGIN
  IF pg_relation_size('events') < 1000000 THEN
    CREATE INDEX IF NOT EXISTS holon_events_by_key ON events (left(split_part(key, E'\xEF\xB7\x90', 1), 200), id);
  END IF;
  IF pg_relation_size('timers') < 1000000 THEN
    CREATE INDEX IF NOT EXISTS holon_timers_in_order ON timers (due, topic, key);
    BEGIN
      LOCK TABLE timers NOWAIT;
      DROP INDEX IF EXISTS timers_by_due;
    EXCEPTION WHEN lock_not_available THEN
      NULL; -- a dump must not delay the start, so a running node drops the index
    END;
  END IF;
END
$$;
-- +goose StatementEnd

-- +goose Down
CREATE INDEX IF NOT EXISTS timers_by_due ON timers (due);
DROP INDEX IF EXISTS holon_timers_in_order;
DROP INDEX IF EXISTS holon_events_by_key;
