-- +goose Up
-- Logical replication copies rows, and no sequence. A new server would then give out ids that are in use, or that are lower than those of
-- a key's waiting events. So each replicated row raises its table's sequence, which is then right before any node or PublishIn writes.
-- The argument names the column. The lock is for workers that apply several transactions at once.
-- +goose StatementBegin
CREATE FUNCTION holon_raise_sequence() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  ids  regclass := pg_get_serial_sequence(TG_RELID::regclass::text, TG_ARGV[0]);
  used bigint;
BEGIN
  EXECUTE format('SELECT ($1).%I', TG_ARGV[0]) INTO used USING NEW;
  PERFORM pg_advisory_lock(1752132718, ids::oid::int);
  PERFORM setval(ids, used) WHERE used > coalesce(pg_sequence_last_value(ids), 0);
  PERFORM pg_advisory_unlock(1752132718, ids::oid::int);
  RETURN NULL;
END $$;
-- +goose StatementEnd

-- The statements take their locks in the order in which writers do. The triggers fire only for replicated rows. Their condition keeps it
-- so after pg_restore --disable-triggers, which enables them for all rows.
CREATE TRIGGER holon_raise_sequence AFTER INSERT ON holon_staged FOR EACH ROW
  WHEN (current_setting('session_replication_role') = 'replica') EXECUTE FUNCTION holon_raise_sequence('seq');
ALTER TABLE holon_staged ENABLE REPLICA TRIGGER holon_raise_sequence;
CREATE TRIGGER holon_raise_sequence AFTER INSERT OR UPDATE OF id ON deliveries FOR EACH ROW
  WHEN (current_setting('session_replication_role') = 'replica') EXECUTE FUNCTION holon_raise_sequence('id');
ALTER TABLE deliveries ENABLE REPLICA TRIGGER holon_raise_sequence;

-- This also locks the sequence, so the next statement cannot lower it. That statement repairs a database that was replicated earlier.
ALTER SEQUENCE delivery_ids OWNED BY deliveries.id;
SELECT setval('delivery_ids', max(id)) FROM deliveries HAVING max(id) >= (SELECT last_value + is_called::int FROM delivery_ids);

-- +goose Down
ALTER SEQUENCE delivery_ids OWNED BY NONE;
DROP FUNCTION holon_raise_sequence CASCADE;
