package pg

import (
	"context"
	"slices"

	"github.com/pressly/goose/v3/database"

	"holon/modules/runtime/db/portable"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/deploy/migrate"
)

// guardingVersionTable rolls a migration back if it has made a harmful change. It wraps goose's table of applied migrations, because
// writing to that table is the last step of a migration's transaction.
type guardingVersionTable struct {
	database.Store
	schema *moduleSchema
	files  []string
	// first is the schema of the release before, and last the one before this migration.
	first, last migrate.Schema
}

// newGuard must precede the migrations of h.
func newGuard(ctx context.Context, db sqlrows.Querier, schema *moduleSchema, h migrate.History) (v guardingVersionTable, err error) {
	v = guardingVersionTable{Store: h.Versions, schema: schema}
	if h.Name == schema.module && schema.migrations.Guarded != nil {
		v.files = schema.migrations.Guarded
		v.first, err = v.readSchema(ctx, db)
	}
	return v, err
}

func (v guardingVersionTable) readSchema(ctx context.Context, db sqlrows.Querier) (migrate.Schema, error) {
	columns, err := readColumns(ctx, db, v.schema.name)
	return migrate.Schema{Columns: columns}, err
}

// tableFor returns the table for the migration that runs next.
func (v guardingVersionTable) tableFor(ctx context.Context, db sqlrows.Querier, file string) (_ database.Store, err error) {
	if !slices.Contains(v.files, file) {
		return v.Store, nil
	}
	v.last, err = v.readSchema(ctx, db)
	return v, err
}

func (v guardingVersionTable) Insert(ctx context.Context, db database.DBTxConn, r database.InsertRequest) error {
	after, err := v.readSchema(ctx, db)
	if err != nil {
		return err
	}
	if changes := migrate.NewHarm(v.first, v.last, after, v.schema.migrations.HandedOver); changes != nil {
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
