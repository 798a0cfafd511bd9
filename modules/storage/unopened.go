package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"time"

	"holon/modules/internal/owntables"
	"holon/modules/storage/internal/portable"
	"holon/modules/storage/internal/presence"
	"holon/modules/storage/internal/sqlrows"
	"holon/modules/storage/internal/sqltrace"
)

// Unopened works on a module's data while no [DB] of this node has it open. A start uses it to find out what a new release would do to the
// data, before it changes anything. It is holon's machinery.
type Unopened struct {
	// Module is the name under which the data is stored.
	Module string
	// migrations belong to the DB that has made the handle.
	migrations *migrationSet
	engine     unopenedEngine
	// validator is nil on SQLite.
	validator unopenedValidator
}

// unopened returns a handle on the data of a module, which uses the migrations of s. validator may be nil.
func (s *migrationSet) unopened(module string, data unopenedEngine, validator unopenedValidator) Unopened {
	return Unopened{Module: module, migrations: s, engine: data, validator: validator}
}

// dataBehind returns the engine's part of u. It is no method, because package storage exports those of Unopened.
func dataBehind(u Unopened) unopenedEngine { return u.engine }

// unopenedEngine has the parts of [Unopened] that differ between the engines. Each engine implements it in its file unopened.go.
type unopenedEngine interface {
	// read calls fn with a connection for reading, unless the data does not exist.
	read(ctx context.Context, fn func(DBTX) error) error
	// address tells the connection of another module where the data is. It is a DSN on SQLite, and the name of a schema on PostgreSQL.
	address() string
	// prefix qualifies the name of a table.
	prefix() string
	// hasTableSQL returns a query that reports whether the table $1 exists.
	hasTableSQL() string
	neighbors(ctx context.Context) ([]string, error)
	// try runs the pending migrations and the handovers on a copy, and returns the columns before and after.
	try(ctx context.Context, t *Trial, pending []Migration, handovers []Handover) (before, after []column, err error)
	// change runs fn in a transaction, when no node of another release can write any more. It then gives the data the name newName.
	change(ctx context.Context, lockOut, newName string, fn func(DBTX) error) error
}

// unopenedValidator checks that a node may use its module's PostgreSQL schema.
type unopenedValidator interface {
	// validate calls read after the check, unless the schema has no data. Its connections stay open until disconnect.
	validate(ctx context.Context, read func(DBTX) error) error
	disconnect()
}

// SetHandedOver names the tables that this release takes from the DB's module or gives to it.
func (u Unopened) SetHandedOver(tables []string) { u.migrations.handedOver = tables }

// SetRelease prepares the DB for Open. On PostgreSQL, the ID of the node's lease will end with digest, by which other replicas recognize their
// own release. Open also performs the handovers.
func (u Unopened) SetRelease(digest string, handovers []Handover) {
	u.migrations.digest = digest
	u.migrations.handovers = handovers
}

// Qualify adapts a statement in which each of holon's tables is written as {name}.
func (u Unopened) Qualify(statement string) string {
	return owntables.Qualify(u.engine.prefix(), statement)
}

// OwnStatement is like Qualify, and marks the statement as holon's own. The role and the search path of a transaction do not affect it.
func (u Unopened) OwnStatement(statement string) string {
	return u.Qualify(statement) + sqltrace.OwnStatementSuffix
}

// Read calls fn with a connection that sees all committed data, and blocks no other process. It does not call fn if the data does not exist.
func (u Unopened) Read(ctx context.Context, fn func(DBTX) error) error { return u.engine.read(ctx, fn) }

// ErrOtherProgram means that a PostgreSQL schema belongs to another program, and that [DB.Admit] has yet to decide.
var ErrOtherProgram = errors.New("the schema belongs to another program")

// Validate is like [DB.Validate] followed by Read, for the DB's own module. On PostgreSQL its connection stays open until
// [Unopened.Disconnect], so that the next module can use it too.
func (u Unopened) Validate(ctx context.Context, fn func(DBTX) error) error {
	if u.validator != nil {
		return u.validator.validate(ctx, fn)
	}
	return u.Read(ctx, fn)
}

// Disconnect closes the connections of Validate. It must precede Open.
func (u Unopened) Disconnect() {
	if u.validator != nil {
		u.validator.disconnect()
	}
}

// HasTable reports whether the data has a table that this node may read. db must come from Read.
func (u Unopened) HasTable(ctx context.Context, db DBTX, table string) (found bool, err error) {
	err = db.QueryRowContext(ctx, u.engine.hasTableSQL(), table).Scan(&found)
	return found, err
}

// Owner returns the name of the module that the data says it belongs to, or "" if no module has used it. db must come from Read.
func (u Unopened) Owner(ctx context.Context, db DBTX) (owner string, err error) {
	found, err := u.HasTable(ctx, db, "holon_store")
	if found {
		err = db.QueryRowContext(ctx, u.Qualify(`SELECT coalesce(max(module), '') FROM {holon_store}`)).Scan(&owner)
	}
	owner, _, _ = strings.Cut(owner, releaseSeparator)
	return owner, err
}

// Neighbors returns the names of all modules of this program that have data in the same data dir or PostgreSQL database.
func (u Unopened) Neighbors(ctx context.Context) ([]string, error) { return u.engine.neighbors(ctx) }

// OtherReplicas returns the nodes that use the data with another release than the one with the given digest. On SQLite there are none. db
// is a connection to the data.
func (u Unopened) OtherReplicas(ctx context.Context, db DBTX, digest string) ([]string, error) {
	if !u.migrations.onPostgres {
		return nil, nil
	}
	return presence.NodesOfOtherReleases(ctx, db, u.Qualify("{"+presence.Table+"}"), digest)
}

// Tables returns the tables that the DB's own migrations create.
func (u Unopened) Tables() []string { return u.migrations.ownTables() }

// Migration is one of a module's own migrations.
type Migration struct {
	Name, up string
	// Breaks is true if the author has marked the migration as breaking older releases, and Decided if it has either mark.
	Breaks, Decided bool
	// MayRemove is false if the migration's text shows that it leaves every column as it is.
	MayRemove bool
}

// upSection returns the SQL that applies m. It is no method, because package storage exports those of Migration.
func upSection(m Migration) string { return m.up }

var (
	harmlessPattern  = regexp.MustCompile(`(?i)\b(DROP\s+(INDEX|TRIGGER)|NOT\s+NULL\s+DEFAULT)\b`)
	mayRemovePattern = regexp.MustCompile(`(?i)\b(DROP|RENAME)\b|\bALTER\s+TABLE\b[^;]*\b(TYPE|SCHEMA|NOT\s+NULL)\b`)
)

// ownMigrations returns the module's migrations for its engine, in order.
func (s *migrationSet) ownMigrations() (all []Migration) {
	files := s.moduleFiles
	if s.onPostgres {
		files = postgresMigrations(files)
	}
	for _, name := range sortedMigrations(files) {
		text, _ := fs.ReadFile(files, name) // an unreadable migration fails later, when it runs
		m := Migration{Name: name, up: portable.UpSection(string(text))}
		m.Breaks, _ = portable.ParseDirectives(string(text))
		m.Decided = m.Breaks || portable.KeepsOlderReleases(string(text))
		m.MayRemove = mayRemovePattern.MatchString(harmlessPattern.ReplaceAllString(m.up, ""))
		all = append(all, m)
	}
	return all
}

// Pending returns the module's own migrations that have not run on the data. It returns a *NewerStoreError if the data needs a later release.
func (u Unopened) Pending(ctx context.Context) ([]Migration, error) {
	pending := u.migrations.ownMigrations()
	err := u.Read(ctx, func(db DBTX) error {
		var version int64
		found, err := u.HasTable(ctx, db, "goose_db_version")
		if found {
			err = sqlrows.ForEach(ctx, db, u.Qualify(`SELECT version_id FROM {goose_db_version}`), nil, []any{&version}, func() {
				pending = slices.DeleteFunc(pending, func(m Migration) bool { return migrationVersion(m.Name) == version })
			})
		}
		if found, _ := u.HasTable(ctx, db, "holon_needs"); err != nil || !found { // Open reports an error
			return err
		}
		requirements, err := readReleaseRequirements(ctx, db, u.Qualify("{holon_needs}"), u.migrations.location(), u.migrations.module)
		latest := u.migrations.latestMigrationVersions()
		if owner, _ := u.Owner(ctx, db); owner != "" { // it differs before a rename
			latest[owner], latest[renameLock] = latest[u.migrations.module], 1
		}
		return errors.Join(err, u.migrations.checkReleaseMayWrite(requirements, latest))
	})
	return pending, err
}

// Trial is a run of a module's pending migrations on a copy of its data.
type Trial struct {
	// MaxBytes limits the rows that are copied on PostgreSQL. With more, the migrations run on empty tables.
	MaxBytes int64
	// Took is the time of the migrations, without that of the copy.
	Took time.Duration
	// Broken lists the columns that the release before can no longer use.
	Broken []string
	// Incomplete says why the migrations were not tried on the real rows. It is empty if they were.
	Incomplete string
}

// column is a column of a table or view. category is the kind of its type, which on SQLite is text or any other. A required column needs a
// value in each INSERT.
type column struct {
	table, name, category string
	required              bool
	// On PostgreSQL, ownType names a type of the same schema, and hasSequence is true for a generated ID.
	ownType             string
	hasSequence, isView bool
}

// Try runs the pending migrations and the handovers on a copy of the data, and fills in t. It returns the error of a migration.
func (u Unopened) Try(ctx context.Context, t *Trial, pending []Migration, handovers []Handover) error {
	u.migrations.progress.setStep("trying the migrations on a copy", 0)
	defer u.migrations.progress.clear()
	before, after, err := u.engine.try(ctx, t, pending, handovers)
	if err != nil || after == nil {
		return err
	}
	t.Broken = append(t.Broken, breakingChanges(before, after, u.migrations.handedOver)...)
	return nil
}

// breakingChanges compares the columns before and after a trial, and describes each change that the release before cannot live with. The
// tables in handedOver may go.
func breakingChanges(before, after []column, handedOver []string) (broken []string) {
	find := func(in []column, c column) int {
		return slices.IndexFunc(in, func(o column) bool { return strings.EqualFold(o.table+"."+o.name, c.table+"."+c.name) })
	}
	hasTable := func(in []column, c column) bool {
		return slices.ContainsFunc(in, func(o column) bool { return strings.EqualFold(o.table, c.table) })
	}
	for _, c := range before {
		switch i := find(after, c); {
		case slices.Contains(handedOver, c.table):
		case !hasTable(after, c):
			broken = append(broken, "removes the table "+c.table)
		case i < 0:
			broken = append(broken, "removes "+c.table+"."+c.name)
		case after[i].category != c.category:
			broken = append(broken, "changes the type of "+c.table+"."+c.name)
		}
	}
	for _, c := range after {
		if i := find(before, c); c.required && hasTable(before, c) && (i < 0 || !before[i].required) {
			broken = append(broken, "demands a value for "+c.table+"."+c.name)
		}
	}
	return slices.Compact(broken)
}

// renameLock is the row of holon_needs that stops the nodes of a module before its PostgreSQL schema is renamed.
const renameLock = "the module, which gets a new name"

// Rename gives the data to the DB's own module. owner is the result of [Unopened.Owner]. rewrite runs in the same transaction. After a
// crash on SQLite, the file may have its new name and its old owner, and Rename must be called again.
func (u Unopened) Rename(ctx context.Context, owner string, rewrite func(DBTX) error) error {
	return u.engine.change(ctx, renameLock, u.migrations.module, func(tx DBTX) error {
		for _, statement := range []string{
			`UPDATE {holon_store} SET module = CAST($1 AS text) || substr(module, length(CAST($2 AS text)) + 1)`,
			`UPDATE {holon_needs} SET part = $1 WHERE part = $2`,
		} {
			if _, err := tx.ExecContext(ctx, u.Qualify(statement), u.migrations.module, owner); err != nil {
				return fmt.Errorf("rename module %s: %w", owner, err)
			}
		}
		if _, err := tx.ExecContext(ctx, u.Qualify(`DELETE FROM {holon_needs} WHERE part = $1`), renameLock); err != nil {
			return err
		}
		return rewrite(tx)
	})
}

// hasRow reports whether holon_needs or holon_migrations has a row for part.
func (u Unopened) hasRow(ctx context.Context, db DBTX, table, part string) (found bool, err error) {
	if found, err = u.HasTable(ctx, db, table); found {
		err = db.QueryRowContext(ctx, u.Qualify(`SELECT EXISTS (SELECT 1 FROM {`+table+`} WHERE part = $1)`), part).Scan(&found)
	}
	return found, err
}
