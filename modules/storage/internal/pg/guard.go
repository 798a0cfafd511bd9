package pg

import (
	"context"

	"github.com/pressly/goose/v3/database"

	"holon/modules/storage/internal/migrate"
	"holon/modules/storage/internal/portable"
	"holon/modules/storage/internal/sqlconn"
	"holon/modules/storage/internal/sqlrows"
	"holon/modules/storage/internal/sqlscan"
)

// guardingVersionTable rolls a migration back if it has made a harmful change. It wraps goose's table of applied migrations, because
// writing to that table is the last step of a migration's transaction.
type guardingVersionTable struct {
	database.Store
	schema *moduleSchema
	before migrate.Schema
}

func (v guardingVersionTable) Insert(ctx context.Context, db database.DBTxConn, r database.InsertRequest) error {
	after, err := readSchema(ctx, db, v.schema.name)
	if err != nil {
		return err
	}
	if changes := migrate.Compare(v.before, after, v.schema.migrations.HandedOver); changes != nil {
		return &unmarkedError{module: v.schema.module, changes: changes}
	}
	return v.Store.Insert(ctx, db, r)
}

// unmarkedError reports a migration that guardingVersionTable has rolled back.
type unmarkedError struct {
	module  string
	changes []migrate.Change
}

func (e *unmarkedError) Error() string {
	return "rolled back, because it " + migrate.Describe(e.changes) + `: if that is meant, add the line "` + portable.BreakingDirective +
		`" to it, or "` + portable.KeepingDirective + `" if the release before works all the same`
}

// AcceptableNames returns the value of the setting accept with which the migration would run.
func (e *unmarkedError) AcceptableNames() string { return e.module + ":migrations" }

// selectHidesRows reports whether a policy may hide a row from this role, outside the schemas of other modules than $1.
const selectHidesRows = `SELECT EXISTS (SELECT FROM pg_class
	WHERE CASE WHEN relrowsecurity THEN row_security_active(oid) AND (relkind = 'p' OR pg_relation_size(oid) > 0) END
		AND relnamespace NOT IN (SELECT relnamespace FROM pg_class WHERE relname = 'holon_store' AND relnamespace <> to_regnamespace($1)))`

// policiesApply returns the value of the setting row_security for a migration. It is false, so that a statement fails if a policy would
// hide rows from it.
//
// The exception is a module's first run, which repeats migrations that may be older than this rule. Policies then apply while their tables
// are empty, and to a migration that sets a custom setting, as one that adds the first rows of a tenant.
func policiesApply(ctx context.Context, db sqlrows.Querier, schema, up string, isFirstRun bool) (bool, error) {
	if !isFirstRun {
		return false, nil
	}
	for rest := range sqlscan.NestedWordsOf(up).After("SET", "set_config (") {
		if prefix, _, _ := rest.Skip("LOCAL", "SESSION").CutName(); prefix != "" {
			return true, nil
		}
	}
	var hidesRows bool
	err := db.QueryRowContext(ctx, selectHidesRows, sqlconn.QuoteName(schema)).Scan(&hidesRows)
	return !hidesRows, err
}
