package pg

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
)

// selectOwnSequences lists the sequences of holon's tables in the schema $1, each with its table and column. Those tables have the names
// $2, or the prefix $3. A role that does not own the list of applied migrations cannot migrate, and so does not need that list's sequence,
// whose table has the suffix $4.
const selectOwnSequences = `SELECT seqrelid::regclass::text, t.oid::regclass::text, quote_ident(attname)
	FROM pg_class t JOIN pg_depend ON refclassid = 'pg_class'::regclass AND refobjid = t.oid AND classid = refclassid
		JOIN pg_sequence ON seqrelid = objid JOIN pg_attribute ON (attrelid, attnum) = (refobjid, refobjsubid)
	WHERE relnamespace = to_regnamespace($1) AND (relname = ANY($2) OR starts_with(relname, $3)) AND seqincrement = 1
		AND has_table_privilege(t.oid, 'SELECT') AND has_table_privilege(seqrelid, 'SELECT')
		AND (pg_has_role(relowner, 'USAGE') OR relname NOT LIKE '%' || $4)`

// columnSequence is a sequence and the column that it fills. All three names are quoted.
type columnSequence struct{ name, table, column string }

// raiseOwnSequences raises each sequence of holon's tables that is behind its column. That happens when rows are copied to another server
// without their sequences. The event log also has triggers for this, because a node that only reconnects does not come here.
func raiseOwnSequences(ctx context.Context, db *sql.DB, schema *moduleSchema, log *slog.Logger) error {
	var all []columnSequence
	var s columnSequence
	args := []any{sqlconn.QuoteName(schema.name), schema.migrations.TakenTableNames(), owntables.Prefix, owntables.VersionSuffix}
	err := sqlrows.ForEach(ctx, db, selectOwnSequences, args, []any{&s.name, &s.table, &s.column}, func() { all = append(all, s) })
	if err != nil {
		return fmt.Errorf("list holon's sequences: %w", err)
	}
	for _, s := range all {
		wasBehind, err := s.raise(ctx, db)
		if err != nil {
			return fmt.Errorf("raise the sequence %s above the ids in %s: %w", s.name, s.table, err)
		}
		if wasBehind {
			log.Info("a sequence was behind the ids in its table, and has been raised", "sequence", s.name)
		}
	}
	return nil
}

// raise takes no lock unless the sequence is behind. It then keeps other sessions from drawing ids, so that it cannot lower the sequence.
// LOCK does not accept a sequence, but an ALTER without an effect locks it too.
func (s columnSequence) raise(ctx context.Context, db *sql.DB) (wasBehind bool, err error) {
	ifBehind := fmt.Sprintf(` FROM %s HAVING max(%s) >= (SELECT last_value + is_called::int FROM %s)`, s.table, s.column, s.name)
	if err := db.QueryRowContext(ctx, `SELECT EXISTS (SELECT`+ifBehind+`)`).Scan(&wasBehind); err != nil || !wasBehind {
		return false, err
	}
	const lockAndRaise = `ALTER SEQUENCE %s INCREMENT 1; SELECT setval(%s, max(%s))`
	_, err = db.ExecContext(ctx, fmt.Sprintf(lockAndRaise, s.name, sqlconn.QuoteText(s.name), s.column)+ifBehind)
	return true, err
}
