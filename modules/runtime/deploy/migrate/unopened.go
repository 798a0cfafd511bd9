package migrate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pressly/goose/v3"

	"holon/modules/runtime/db/owntables"
	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/sqltrace"
)

// Unopened works on a module's data while no moduledb.DB of this node has it open. A start uses it to find out what a new release would do
// to the data, before it changes anything.
type Unopened struct {
	// Module is the name under which the data is stored.
	Module string
	// migrations belong to the DB that has made the handle.
	migrations *Set
	engine     Data
	// validator is nil on SQLite.
	validator Validator
}

// Data has the parts of [Unopened] that differ between the engines. Each engine implements it in its file unopened.go.
type Data interface {
	// Read calls fn with a connection for reading, unless the data does not exist.
	Read(ctx context.Context, fn func(sqlconn.DBTX) error) error
	// Address tells the connection of another module where the data is. It is a DSN on SQLite, and the name of a schema on PostgreSQL.
	Address() string
	// Prefix qualifies the name of a table.
	Prefix() string
	// HasTableSQL returns a query that reports whether the table $1 exists.
	HasTableSQL() string
	HasTableInSchema(ctx context.Context, schema, table string) (bool, error)
	Neighbors(ctx context.Context) ([]string, error)
	// QueryAllRows returns the one value of a query, from which no policy hides a row.
	QueryAllRows(ctx context.Context, query string) (string, error)
	// PolicyGaps implements [Unopened.PolicyGaps].
	PolicyGaps(ctx context.Context, db sqlconn.DBTX) (string, error)
	// Try implements [Try] for the upgrades on this engine.
	Try(ctx context.Context, upgrades []*Upgrade, maxBytes int64)
	// Change runs fn in a transaction, when no node of another release can write any more. It then gives the data the name newName.
	Change(ctx context.Context, lockOut, newName string, fn func(sqlconn.DBTX) error) error
}

// Validator checks that a node may use its module's PostgreSQL schema.
type Validator interface {
	// Validate calls read after the check, unless the schema has no data. Its connections stay open until Disconnect.
	Validate(ctx context.Context, read func(sqlconn.DBTX) error) error
	Disconnect()
}

// PolicyGaps describes where row-level security would not keep the module's tenants apart. db must come from Read.
func (u Unopened) PolicyGaps(ctx context.Context, db sqlconn.DBTX) (string, error) {
	return u.engine.PolicyGaps(ctx, db)
}

// SetHandedOver names the tables that this release takes from the DB's module or gives to it.
func (u Unopened) SetHandedOver(tables []string) { u.migrations.HandedOver = tables }

// SetRelease prepares the DB for Open. On PostgreSQL, the ID of the node's lease will end with digest, by which other replicas recognize their
// own release. Open also performs the handovers.
func (u Unopened) SetRelease(digest string, handovers []Handover) {
	u.migrations.Digest = digest
	u.migrations.Handovers = handovers
}

// Qualify adapts a statement in which each of holon's tables is written as {name}.
func (u Unopened) Qualify(statement string) string {
	return owntables.Qualify(u.engine.Prefix(), statement)
}

// OwnStatement is like Qualify, and marks the statement as holon's own. The role and the search path of a transaction do not affect it.
func (u Unopened) OwnStatement(statement string) string {
	return u.Qualify(statement) + sqltrace.OwnStatementSuffix
}

// Read calls fn with a connection that sees all committed data, and blocks no other process. It does not call fn if the data does not exist.
func (u Unopened) Read(ctx context.Context, fn func(sqlconn.DBTX) error) error {
	return u.engine.Read(ctx, fn)
}

// ErrOtherProgram means that a PostgreSQL schema belongs to another program, and that moduledb.DB.Admit has yet to decide.
var ErrOtherProgram = errors.New("the schema belongs to another program")

// Validate is like moduledb.DB.Validate followed by Read, for the DB's own module. On PostgreSQL its connection stays open until
// [Unopened.Disconnect], so that the next module can use it too.
func (u Unopened) Validate(ctx context.Context, fn func(sqlconn.DBTX) error) error {
	if u.validator != nil {
		return u.validator.Validate(ctx, fn)
	}
	return u.Read(ctx, fn)
}

// Disconnect closes the connections of Validate. It must precede Open.
func (u Unopened) Disconnect() {
	if u.validator != nil {
		u.validator.Disconnect()
	}
}

// HasTable reports whether the data has a table that this node may read. db must come from Read.
func (u Unopened) HasTable(ctx context.Context, db sqlconn.DBTX, table string) (found bool, err error) {
	err = db.QueryRowContext(ctx, u.engine.HasTableSQL(), table).Scan(&found)
	return found, err
}

// Address returns [Data.Address].
func (u Unopened) Address() string { return u.engine.Address() }

// HasTableInSchema reports whether the PostgreSQL database has a table in any given schema, even one that this node may not read.
func (u Unopened) HasTableInSchema(ctx context.Context, schema, table string) (bool, error) {
	return u.engine.HasTableInSchema(ctx, schema, table)
}

// Owner returns the name of the module that the data says it belongs to, or "" if no module has used it. db must come from Read.
func (u Unopened) Owner(ctx context.Context, db sqlconn.DBTX) (owner string, err error) {
	found, err := u.HasTable(ctx, db, "holon_store")
	if found {
		err = db.QueryRowContext(ctx, u.Qualify(`SELECT coalesce(max(module), '') FROM {holon_store}`)).Scan(&owner)
	}
	owner, _, _ = strings.Cut(owner, ReleaseSeparator)
	return owner, err
}

// Neighbors returns the names of all modules of this program that have data in the same data dir or PostgreSQL database.
func (u Unopened) Neighbors(ctx context.Context) ([]string, error) { return u.engine.Neighbors(ctx) }

// OtherReplicas returns the nodes that use the data with another release than the one with the given digest. On SQLite there are none. db
// is a connection to the data.
func (u Unopened) OtherReplicas(ctx context.Context, db sqlconn.DBTX, digest string) ([]string, error) {
	if !u.migrations.OnPostgres {
		return nil, nil
	}
	return presence.NodesOfOtherReleases(ctx, db, u.Qualify("{"+presence.Table+"}"), digest)
}

// Tables returns the tables that the DB's own migrations create.
func (u Unopened) Tables() []string { return u.migrations.ownTables() }

// Pending returns the module's own migrations that have not run on the data. It returns a *NewerStoreError if the data needs a later release.
func (u Unopened) Pending(ctx context.Context) ([]Migration, error) {
	var applied []int64
	err := u.Read(ctx, func(db sqlconn.DBTX) (err error) {
		applied, err = u.AppliedVersions(ctx, db, goose.DefaultTablename)
		if err != nil {
			return err
		}
		return u.checkReleaseMayWrite(ctx, db)
	})
	hasRun := func(m Migration) bool { return slices.Contains(applied, migrationVersion(m.Name)) }
	return slices.DeleteFunc(u.migrations.OwnMigrations(), hasRun), err
}

// AppliedVersions returns the numbers of the migrations that have run on the data. table is a [Component.Table].
func (u Unopened) AppliedVersions(ctx context.Context, db sqlconn.DBTX, table string) (versions []int64, err error) {
	found, err := u.HasTable(ctx, db, table)
	if !found {
		return nil, err
	}
	var version int64
	add := func() { versions = append(versions, version) }
	err = sqlrows.ForEach(ctx, db, u.Qualify(`SELECT version_id FROM {`+table+`}`), nil, []any{&version}, add)
	return versions, err
}

// checkReleaseMayWrite returns a *NewerStoreError if the data needs a later release.
func (u Unopened) checkReleaseMayWrite(ctx context.Context, db sqlconn.DBTX) error {
	if found, _ := u.HasTable(ctx, db, "holon_needs"); !found { // Open reports an error
		return nil
	}
	requirements, err := ReadRequirements(ctx, db, u.Qualify("{holon_needs}"), u.migrations.Location(), u.migrations.Module)
	latest := u.migrations.LatestMigrationVersions()
	if owner, _ := u.Owner(ctx, db); owner != "" { // it differs before a rename
		latest[owner] = latest[u.migrations.Module]
		latest[RenameLock] = 1
	}
	return errors.Join(err, u.migrations.CheckReleaseMayWrite(requirements, latest))
}

// RenameLock is the row of holon_needs that stops the nodes of a module before its PostgreSQL schema is renamed.
const RenameLock = "the module, which gets a new name"

// Rename gives the data to the DB's own module. owner is the result of [Unopened.Owner]. rewrite runs in the same transaction. After a
// crash on SQLite, the file may have its new name and its old owner, and Rename must be called again.
func (u Unopened) Rename(ctx context.Context, owner string, rewrite func(sqlconn.DBTX) error) error {
	return u.engine.Change(ctx, RenameLock, u.migrations.Module, func(tx sqlconn.DBTX) error {
		for _, statement := range []string{
			`UPDATE {holon_store} SET module = CAST($1 AS text) || substr(module, length(CAST($2 AS text)) + 1)`,
			`UPDATE {holon_needs} SET part = $1 WHERE part = $2`,
		} {
			if _, err := tx.ExecContext(ctx, u.Qualify(statement), u.migrations.Module, owner); err != nil {
				return fmt.Errorf("rename module %s: %w", owner, err)
			}
		}
		if _, err := tx.ExecContext(ctx, u.Qualify(`DELETE FROM {holon_needs} WHERE part = $1`), RenameLock); err != nil {
			return err
		}
		return rewrite(tx)
	})
}

// hasRow reports whether holon_needs or holon_migrations has a row for part.
func (u Unopened) hasRow(ctx context.Context, db sqlconn.DBTX, table, part string) (found bool, err error) {
	if found, err = u.HasTable(ctx, db, table); found {
		err = db.QueryRowContext(ctx, u.Qualify(`SELECT EXISTS (SELECT 1 FROM {`+table+`} WHERE part = $1)`), part).Scan(&found)
	}
	return found, err
}

// Migrations compares the DB's own migrations with those that have run on the data.
func (u Unopened) Migrations() Folder { return Folder{Data: u} }

// Upgrade returns what opening would do to the data.
func (u Unopened) Upgrade(pending []Migration, handovers []Handover) *Upgrade {
	return &Upgrade{Data: u, Pending: pending, Handovers: handovers}
}
