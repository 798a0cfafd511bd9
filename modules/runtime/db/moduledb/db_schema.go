package moduledb

import (
	"context"
	"io/fs"

	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/tenanttables"
	"holon/modules/runtime/deploy/migrate"
)

// Attach adds a component with its own tables and migrations, such as the event log, to the module's database. migrations has the same
// form as Params.Migrations. The table <name>_version records which of them have run, so the component and the module number their
// migrations independently.
//
// Like Bind, Attach must be called before Open, and not by two goroutines at once. name must be lower-case snake_case, and must not be
// attached twice. On SQLite, Open checks that.
//
// Components are migrated in the order in which they were attached, and before the module. So a module may use the tables of its
// components, but a component cannot depend on the module.
func (d *DB) Attach(name string, migrations fs.FS) { d.parts.Migrations.Attach(name, migrations) }

// Versions returns the highest migration number that this binary has for the module, and for each component from [DB.Attach]. The keys
// are the names of the module and the components. Versions may be called before Open.
func (d *DB) Versions() (map[string]int64, error) {
	return d.parts.Migrations.LatestMigrationVersions(), nil
}

// CheckSchema returns a *LaterSchemaError if a later release has migrated the open database. This release can still use such a
// database, but may be unaware of some of its tables and columns.
func (d *DB) CheckSchema(ctx context.Context) error {
	return d.gate.WhileOpen(func() error {
		_, err := d.parts.Migrations.NeedsMigration(ctx, d.engine.InternalQuerier())
		return err
	})
}

// TenantTables says whose rows each table of the open database has. The result is empty for a module without tenants.
func (d *DB) TenantTables(ctx context.Context) (declared tenanttables.Declarations, err error) {
	if d.Tenant() == "" {
		return declared, nil
	}
	err = d.gate.WhileOpen(func() (err error) {
		declared, err = d.engine.TenantTables(ctx)
		return d.engine.TranslateError(err)
	})
	return declared, err
}

// NeedsMigration reports whether the database behind the connection db lacks any of this binary's migrations. It returns a
// *LaterSchemaError if a later release has migrated that database. d need not be open.
func (d *DB) NeedsMigration(ctx context.Context, db sqlconn.DBTX) (bool, error) {
	return d.parts.Migrations.NeedsMigration(ctx, db)
}

// Problems lists the module's tables and columns that will misbehave on SQLite, on PostgreSQL or in `holon db copy`. Open finds them
// in the SQLite schema, and logs them as warnings. Problems returns nil on PostgreSQL.
func (d *DB) Problems() []migrate.Problem { return d.parts.Migrations.FoundProblems() }

// Rehearse runs all PostgreSQL migrations in tx, on an empty schema, so that the caller can inspect the tables that they create. The
// caller must roll tx back. The DB need not be open.
func (d *DB) Rehearse(ctx context.Context, tx sqlconn.DBTX) error {
	return pg.Rehearse(ctx, tx, &d.parts.Migrations)
}

// Unopened returns a handle on the data of a module in the same data dir or PostgreSQL database as d. The module may be d's own. The
// handle uses the migrations of d.
func (d *DB) Unopened(module string) migrate.Unopened {
	var validator migrate.Validator
	if d.postgres != nil {
		validator = schemaValidator{d}
	}
	return d.parts.Migrations.Unopened(module, d.engine.DataOf(module), validator)
}

// schemaValidator lets [migrate.Unopened.Validate] check the PostgreSQL schema of db, as a step of opening it.
type schemaValidator struct{ db *DB }

func (v schemaValidator) Validate(ctx context.Context, read func(sqlconn.DBTX) error) error {
	return v.db.runOpeningStep(ctx, "validate", func() error { return v.db.postgres.Validate(ctx, read) })
}

func (v schemaValidator) Disconnect() { v.db.postgres.Disconnect() }
