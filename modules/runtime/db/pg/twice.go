package pg

import (
	"cmp"
	"context"
	"errors"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/write"
)

// errTrialEnded rolls back the first run of a function that runs twice.
var errTrialEnded = errors.New("the trial run of a transaction has ended")

// selectSequenceRewind returns a script that takes the ID sequences of the schemas $1 and $2 back to their present values, but not
// below an ID in use. ALTER SEQUENCE only takes a lock, which it does not get while another transaction has drawn an ID.
//
// It leaves out holon's tables in $1, which have the names $3 or the prefix $4. Some are queues, whose readers skip each ID that they
// have passed, even if its row is gone.
const selectSequenceRewind = `SELECT 'DO $do$ BEGIN SET LOCAL lock_timeout = 1; SET LOCAL row_security = off;' || string_agg(format(
		$$IF (SELECT last_value + is_called::int FROM %1$s) > %2$s THEN BEGIN ALTER SEQUENCE %1$s INCREMENT 1;
			PERFORM setval(%1$L, greatest(%2$s, max(%3$I) + 1), false) FROM %4$s; EXCEPTION WHEN OTHERS THEN END; END IF;$$,
		seqrelid::regclass, substring(query_to_xml('SELECT last_value + is_called::int AS n FROM ' || seqrelid::regclass, false, true, '')::text, '<n>(.*)</n>'),
		attname, attrelid::regclass), '') || 'END $do$'
	FROM pg_sequence JOIN pg_class c ON c.oid = seqrelid JOIN pg_depend ON classid = 'pg_class'::regclass AND objid = seqrelid
		JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid) JOIN pg_class t ON t.oid = attrelid
		JOIN pg_namespace n ON n.oid = c.relnamespace
	WHERE seqincrement = 1 AND seqcache = 1 AND nspname IN ($1, $2)
		AND NOT (nspname = $1 AND (t.relname = ANY($3) OR starts_with(t.relname, $4)))`

// trialRunner runs a write function on PostgreSQL and rolls it back, to expose a function that cannot run twice.
type trialRunner struct {
	schema *moduleSchema
	pools  *modulePools
	// rewindsSequences gives the IDs back that the trial has drawn, so that a test's first row has the ID 1.
	rewindsSequences bool
}

// run calls write, which must run r. It returns nil if the function has succeeded.
func (t *trialRunner) run(ctx context.Context, r *write.Request, write func() error) error {
	var rewind string
	if t.rewindsSequences { // if this or the rewind fails, the IDs only have a gap
		args := []any{t.schema.name, t.schema.adopted, t.schema.migrations.TakenTableNames(), owntables.Prefix}
		_ = t.pools.internal.QueryRowContext(ctx, selectSequenceRewind, args...).Scan(&rewind)
	}
	run := r.Run
	defer func() { r.Run = run }()
	r.Run = func(ctx context.Context) error {
		err := r.RunTrial(func() error { return run(ctx) })
		return cmp.Or(err, errTrialEnded)
	}
	if err := write(); !errors.Is(err, errTrialEnded) {
		return err
	}
	if rewind != "" {
		_, _ = t.pools.internal.ExecContext(ctx, rewind)
	}
	return nil
}
