package pg

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"
	"uuid"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"

	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/pg/shadowing"
	"holon/modules/runtime/db/pg/tenantrole"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite/sqlitefile"
	"holon/modules/runtime/db/sqlrows"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/wake"
)

// ownTables lists holon's own tables, each with its columns. A table is created only if it is missing, because even CREATE
// TABLE IF NOT EXISTS needs the CREATE privilege.
var ownTables = [...][2]string{
	{"holon_store", `id bigint PRIMARY KEY CHECK (id = 1), module text NOT NULL, store_id text NOT NULL, created_at bigint NOT NULL, release text NOT NULL`},
	{"holon_needs", `part text PRIMARY KEY, version bigint NOT NULL, release text NOT NULL`},
	{"holon_migrations", migrate.DigestColumns},
	{programsTable, `program text PRIMARY KEY`},
	{presence.Table, `id text PRIMARY KEY, node text NOT NULL, release text NOT NULL, until timestamptz NOT NULL`},
	{lock.DefaultLockTableName, lockColumns},
}

// programsTable records which programs use a schema. Without it, two programs that each have a module of the same name would silently
// share its data, such as user accounts.
const programsTable = "holon_programs"

// schemaSetup checks a module's PostgreSQL schema when the module starts. The schema must hold the data that the node expects, and
// must not belong to a different application. schemaSetup creates the schema and holon's own tables if they are missing.
type schemaSetup struct {
	schema *moduleSchema
	pools  *modulePools
	store  *store.Tracker
	log    *slog.Logger
	// program is the name of this application. joining is set while the node is about to join a cluster. A schema of a different
	// application is then accepted provisionally.
	program string
	joining bool
	// isCopy is set if the schema is opened to be filled by `holon db copy`.
	isCopy bool
	// pendingAdmission is set while a schema of a different application is accepted only provisionally. If moduledb.DB.Admit later rejects
	// the schema, it returns this error. Otherwise it clears the field.
	pendingAdmission *OtherProgramError
}

// loadIdentity reads the ID of the module's data from the schema. It first creates the schema and holon's tables if they are
// missing.
//
// It also registers this application as a user of the schema. If checkSchemaOwnedByProgram rejects this application while the node is
// joining a cluster, loadIdentity sets pendingAdmission instead, and moduledb.DB.Admit decides later.
func (s *schemaSetup) loadIdentity(ctx context.Context, db *sql.DB, record *store.Record) error {
	var info schemaInfo
	err := retryOnCreateRace(ctx, func() (err error) { // nodes that start at once try to create the same tables
		if info, err = s.validate(ctx, db, record); err != nil || s.hasAllMetadata(info) {
			return err
		}
		if err := sqlconn.WithTx(ctx, db, func(tx *sql.Tx) error { return s.createMissingMetadata(ctx, tx, info) }); err != nil {
			return fmt.Errorf("make the tables of the store: %w", err)
		}
		info, err = s.validate(ctx, db, record)
		return err
	})
	if err != nil {
		return err
	}
	s.store.SetIdentity(store.Identity{StoreID: info.storeID})
	if s.pendingAdmission, _ = errors.AsType[*OtherProgramError](s.checkSchemaOwnedByProgram(info, record)); s.pendingAdmission != nil {
		return nil
	}
	if err := requireLeaseMark(ctx, db); err != nil {
		return err
	}
	return s.registerProgramAsAdditionalUser(ctx, db, info.programs)
}

// retryOnCreateRace calls do, and repeats it up to 20 times while it fails because another node is creating the same objects.
func retryOnCreateRace(ctx context.Context, do func() error) error {
	for tries := 0; ; tries++ {
		err := do()
		again := postgres.KindOf(err) == postgres.Conflict || postgres.IsAlreadyExists(err) || sqlState(err) == "42P06" // duplicate_schema
		if tries == 20 || !again || wake.Sleep(ctx, 10*time.Millisecond) != nil {
			return err
		}
	}
}

// validate inspects the schema, and returns an error if this node must not use it. It changes nothing.
func (s *schemaSetup) validate(ctx context.Context, db sqlrows.Querier, record *store.Record) (schemaInfo, error) {
	info, err := inspectSchema(ctx, db, s.schema.name)
	if err == nil {
		err = s.checkSchemaUsable(ctx, db, info, record)
	}
	if err == nil {
		err = s.checkAdoptedSchema(ctx, db)
	}
	if err == nil && info.storeID == "" {
		err = s.checkHidesNoTables(ctx, db)
	}
	if err == nil {
		err = s.checkSessionSettings(ctx, info.exists)
	}
	if err == nil && s.schema.migrations.Tenant != "" {
		_, err = tenantrole.Find(ctx, db, "")
	}
	if err == nil && info.hasTable("holon_needs") {
		err = s.schema.checkReleaseMayWrite(ctx, db)
	}
	if err == nil && info.hasTable(presence.Table) {
		err = s.schema.checkLeasesAreMarked(ctx, db)
	}
	return info, err
}

// checkSchemaUsable returns an error if the schema holds the wrong data, or if the database role may not create or use the schema. The
// parameter record holds the database ID that the node expects. If record is nil, any ID is accepted.
func (s *schemaSetup) checkSchemaUsable(ctx context.Context, db sqlrows.Querier, info schemaInfo, record *store.Record) error {
	module := s.schema.module
	where := s.schema.database.Where()
	path := store.DatabasePath(s.store.Dir, s.schema.module)
	isOtherStore := record != nil && record.StoreID != info.storeID
	switch {
	case !info.exists && info.replacedSchema != "":
		return &NoSchemaError{Module: module, Where: where, Replaced: info.replacedSchema}
	case info.owner == module+unfinishedCopySuffix && !s.isCopy:
		return &UnfinishedCopyError{Module: module, Where: where}
	case info.owner != "" && info.owner != s.schema.owner, info.hasTable(goose.DefaultTablename) && !info.hasTable("holon_store"):
		return &store.ForeignError{Path: where, Module: module, Owner: info.owner}
	case isOtherStore && sqlitefile.FileSize(path) > 0:
		return &InFileError{Module: module, Path: path, Where: where}
	case isOtherStore:
		return &store.OtherStoreError{Module: module, Path: where, StoreID: info.storeID, Known: record.StoreID, Since: record.Since}
	case !info.exists && info.createGrant != "":
		return &NoSchemaError{Module: module, Where: where, Grant: info.createGrant}
	case info.exists && !info.usable:
		g, err := s.schema.missingGrants(ctx, db)
		return errors.Join(err, &GrantError{Module: module, Where: where, Grant: g.forRows})
	case s.joining:
		return nil
	}
	return s.checkSchemaOwnedByProgram(info, record)
}

// checkAdoptedSchema returns an error if the module adopts a schema that it cannot use.
func (s *schemaSetup) checkAdoptedSchema(ctx context.Context, db sqlrows.Querier) error {
	name := s.schema.adopted
	if name == "" {
		return nil
	}
	switch info, err := inspectSchema(ctx, db, name); {
	case err != nil:
		return err
	case name == s.schema.name:
		return fmt.Errorf("it adopts the schema %s, where holon would keep the module's events: set database_prefix, or rename the module", name)
	case !info.usable:
		return fmt.Errorf("it adopts the schema %s, which the database at %s lacks or does not let this role use: run your migrations first, "+
			"or grant USAGE on it", name, s.schema.database.Where())
	case info.owner != "":
		return fmt.Errorf("it adopts the schema %s, which belongs to module %s: call a method of that module instead", name, info.owner)
	}
	return nil
}

func (s *schemaSetup) checkHidesNoTables(ctx context.Context, db sqlrows.Querier) error {
	return shadowing.Check(ctx, db.QueryRowContext, s.schema.name, "", s.schema.adopted == "public")
}

// checkSessionSettings returns an error if the module's sessions do not get their isolation level and search path. A pooler or proxy may drop
// these settings.
func (s *schemaSetup) checkSessionSettings(ctx context.Context, hasSchema bool) error {
	var schema, isolation string
	err := s.pools.writing.QueryRowContext(ctx, `SELECT coalesce(current_schema(), ''), current_setting('transaction_isolation')`).Scan(&schema, &isolation)
	if err != nil {
		return fmt.Errorf("check the sessions: %w", err)
	}
	if isolation != "serializable" {
		return s.droppedSettingError("the isolation level", "serializable", isolation)
	}
	if first := cmp.Or(s.schema.adopted, s.schema.name); hasSchema && schema != first {
		return s.droppedSettingError("the schema", first, schema)
	}
	return nil
}

func (s *schemaSetup) droppedSettingError(setting, want, got string) error {
	return fmt.Errorf("the database at %s gives this node %s %q instead of %q: a pooler or proxy on the way drops session settings; "+
		"use the address of the server itself", s.schema.database.Where(), setting, got, want)
}

// hasAllMetadata reports whether the schema is already fully set up. It must have holon's tables and an ID. If this application
// has a name, the schema must also list the applications that use it.
func (s *schemaSetup) hasAllMetadata(info schemaInfo) bool {
	return info.storeID != "" && (s.program == "" || len(info.programs) > 0) &&
		!slices.ContainsFunc(ownTables[:], func(t [2]string) bool { return !info.hasTable(t[0]) })
}

// createMissingMetadata completes the setup of a schema in tx. It creates the schema itself, and holon's tables and rows, if info
// shows them as missing.
func (s *schemaSetup) createMissingMetadata(ctx context.Context, tx *sql.Tx, info schemaInfo) error {
	if !info.exists {
		if _, err := tx.ExecContext(ctx, `CREATE SCHEMA IF NOT EXISTS `+sqlconn.QuoteName(s.schema.name)); err != nil {
			return err
		}
	}
	var current string
	if err := tx.QueryRowContext(ctx, `SELECT coalesce(current_schema(), '')`).Scan(&current); err != nil {
		return err
	}
	if current != s.schema.name {
		return s.droppedSettingError("the schema", s.schema.name, current)
	}
	for _, t := range ownTables {
		if info.hasTable(t[0]) {
			continue
		}
		if _, err := tx.ExecContext(ctx, `CREATE TABLE `+s.schema.table(t[0])+` (`+t[1]+`)`); err != nil {
			return err
		}
		if info.hasTable("holon_store") {
			if err := s.schema.copyGrants(ctx, tx, t[0]); err != nil {
				return err
			}
		}
	}
	if info.storeID == "" {
		_, err := tx.ExecContext(ctx, `INSERT INTO `+s.schema.table("holon_store")+` (id, module, store_id, created_at, release) VALUES (1, $1, $2, $3, $4)`,
			s.schema.owner, uuid.NewV7().String(), time.Now().UnixMicro(), s.schema.migrations.Release)
		if err != nil {
			return err
		}
	}
	if s.program != "" && len(info.programs) == 0 {
		return s.registerProgramAsFirstUser(ctx, tx)
	}
	return nil
}

// checkSchemaOwnedByProgram returns an *OtherProgramError if only other applications are registered as users of the schema. It accepts
// any schema if moduledb.Params.NewStore is set, or if this data dir has used the schema before. In the second case record is the content of
// the file <module>.store; otherwise it is nil.
func (s *schemaSetup) checkSchemaOwnedByProgram(info schemaInfo, record *store.Record) error {
	switch {
	case s.program == "", len(info.programs) == 0: // there are no names to compare
		return nil
	case slices.Contains(info.programs, s.program):
		return nil
	case record != nil, s.store.NewStore:
		return nil
	}
	return &OtherProgramError{Module: s.schema.module, Where: s.schema.database.Where(), Schema: s.schema.name, Program: s.program, Others: info.programs}
}

// registerProgramAsFirstUser registers this application as the schema's first user, unless an application is already registered. A table lock
// ensures that only one of two applications that start at once succeeds.
func (s *schemaSetup) registerProgramAsFirstUser(ctx context.Context, tx *sql.Tx) error {
	table := s.schema.table(programsTable)
	_, err := tx.ExecContext(ctx, `LOCK TABLE `+table+` IN SHARE ROW EXCLUSIVE MODE`)
	if err == nil {
		_, err = tx.ExecContext(ctx, `INSERT INTO `+table+` (program) SELECT $1::text WHERE NOT EXISTS (SELECT FROM `+table+`)`, s.program)
	}
	return err
}

// registerProgramAsAdditionalUser registers this application as a further user of a schema that other applications use. With
// moduledb.Params.NewStore it removes the other applications from the list.
func (s *schemaSetup) registerProgramAsAdditionalUser(ctx context.Context, db *sql.DB, programs []string) error {
	others := slices.DeleteFunc(slices.Clone(programs), func(p string) bool { return p == s.program })
	switch {
	case s.program == "" || len(others) == 0:
		return nil
	case s.store.NewStore:
		s.log.Warn("this program takes the module's schema over", "schema", s.schema.name, "from", others)
	case !s.joining:
		s.log.Warn("another program uses the module's schema too, and sees the same data", "schema", s.schema.name, "programs", others,
			"hint", "give each program its own --database-prefix; if this program was renamed, start it once with --new-store "+s.schema.module)
	}
	if len(others) < len(programs) && !s.store.NewStore {
		return nil
	}
	table := s.schema.table(programsTable)
	_, err := db.ExecContext(ctx, `WITH gone AS (DELETE FROM `+table+` WHERE $2 AND program <> $1)
		INSERT INTO `+table+` (program) VALUES ($1) ON CONFLICT DO NOTHING`, s.program, s.store.NewStore)
	if err != nil {
		return fmt.Errorf("record the program: %w", err)
	}
	return nil
}

// completeAdmission registers this application as a user of a schema that a different application has created. It also saves the schema's
// ID in the data dir.
func (s *schemaSetup) completeAdmission(ctx context.Context) error {
	if err := s.registerProgramAsAdditionalUser(ctx, s.pools.internal, s.pendingAdmission.Others); err != nil {
		return err
	}
	s.pendingAdmission = nil
	return s.store.UpdateStoreIDFile()
}

// warnAboutMissingGrants logs the privileges that the node's database role lacks in the schema. It does not fail the start, because an
// administrator may have withheld them on purpose.
func (s *schemaSetup) warnAboutMissingGrants(ctx context.Context, db sqlrows.Querier) error {
	g, err := s.schema.missingGrants(ctx, db)
	if g.forRows != "" {
		s.log.Warn("the role lacks rights in the module's schema, so requests may fail", "hint", "have an administrator run "+g.forRows)
	}
	return err
}

// warnIfFsyncOff logs a warning if the server runs with fsync=off, which no session setting can compensate for.
func (s *schemaSetup) warnIfFsyncOff(ctx context.Context, db sqlrows.Querier) error {
	var syncs bool
	err := db.QueryRowContext(ctx, `SELECT current_setting('fsync')::bool`).Scan(&syncs)
	if err == nil && !syncs {
		s.log.Warn("the database server runs with fsync=off: a crash of its machine can lose answered writes and corrupt the database",
			"at", s.schema.database.Where(), "hint", "set fsync=on in its postgresql.conf")
	}
	return err
}

// NoSchemaError reports that the database has no schema for a module, and that the node must not or cannot create one.
type NoSchemaError struct {
	Module, Where string
	// Replaced is the name to which the module's schema was renamed when its data was copied to SQLite. It is empty if the module
	// never had a schema in this database.
	Replaced string
	// Grant is the SQL that lets the role create the schema; it may be empty.
	Grant string
}

// Error describes the missing schema, and says whether the module had a schema in this database before.
func (e *NoSchemaError) Error() string {
	if e.Replaced != "" {
		return fmt.Sprintf("the data of module %s was moved from the database at %s to files; what was there is in schema %s", e.Module, e.Where, e.Replaced)
	}
	return fmt.Sprintf("the database at %s was not made ready for module %s, and this role may not create its schema", e.Where, e.Module)
}

// InFileError reports that a module's data is in an SQLite file in the data dir, and not in the configured PostgreSQL database.
type InFileError struct {
	Module, Path, Where string
}

// Error names the file and the database.
func (e *InFileError) Error() string {
	return fmt.Sprintf("the data of module %s is in the file %s, and not in the database at %s", e.Module, e.Path, e.Where)
}

// OtherProgramError reports that a different application has created the module's schema. If moduledb.Params.NewStore is set, Open takes the
// schema over instead of returning this error.
type OtherProgramError struct {
	Module, Where, Schema string
	// Program names the running application. Others names the applications that are registered as users of the schema.
	Program string
	Others  []string
}

// Error names the running application and the schema's applications. The names are in brackets, because the command-line tool replaces
// a bare "holon" in messages with the name of its own binary.
func (e *OtherProgramError) Error() string {
	return fmt.Sprintf("schema %s in the database at %s has the data of module %s of the program %v, and this program is [%s]",
		e.Schema, e.Where, e.Module, e.Others, e.Program)
}
