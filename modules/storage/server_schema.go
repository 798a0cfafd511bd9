package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"

	"holon/modules/storage/internal/presence"
	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/postgres"
)

// serverTables are this package's own, with their columns. Each is made only if it is missing: IF NOT EXISTS needs the right to create.
var serverTables = [...][2]string{
	{"holon_store", `id bigint PRIMARY KEY CHECK (id = 1), module text NOT NULL, store_id text NOT NULL, created_at bigint NOT NULL, release text NOT NULL`},
	{"holon_needs", `part text PRIMARY KEY, version bigint NOT NULL, release text NOT NULL`},
	{"holon_migrations", migrationsColumns},
	{programsTable, `program text PRIMARY KEY`},
	{presence.Table, `id text PRIMARY KEY, node text NOT NULL, release text NOT NULL, until timestamptz NOT NULL`},
	{lock.DefaultLockTableName, lockColumns},
}

// NoSchemaError says that the database has no schema for a module, and that the node must not or may not create one.
type NoSchemaError struct {
	Module, Where string
	// Replaced is the schema under the name that it got when its data was moved to files, "" when it never had any.
	Replaced string
	// Grant is the SQL that lets the role create the schema; it may be empty.
	Grant string
}

// Error says whether there was a schema.
func (e *NoSchemaError) Error() string {
	if e.Replaced != "" {
		return fmt.Sprintf("the data of module %s was moved from the database at %s to files; what was there is in schema %s", e.Module, e.Where, e.Replaced)
	}
	return fmt.Sprintf("the database at %s was not made ready for module %s, and this role may not create its schema", e.Where, e.Module)
}

// InFileError says that a module's data is in a file of the data dir, and that the database which was asked for has none of it.
type InFileError struct {
	Module, Path, Where string
}

// Error names both places.
func (e *InFileError) Error() string {
	return fmt.Sprintf("the data of module %s is in the file %s, and not in the database at %s", e.Module, e.Path, e.Where)
}

// found is what a database has of a module.
type found struct {
	schema, usable bool
	tables         []string
	// replaced is the last schema whose data was moved to files, and grant the SQL that the role needs to create a schema; "" for none.
	replaced, grant string
	// owner and storeID are empty before a node has used the schema.
	owner, storeID string
	programs       []string
}

func (f found) has(table string) bool { return slices.Contains(f.tables, table) }

// find reads what a schema holds. It names the schema everywhere: the search path goes on to the schemas of other applications.
func find(ctx context.Context, db querier, schema string) (f found, err error) {
	var tables, programs string
	cut := schema[:min(len(schema), maxReplaced)] // earlier releases named a replaced schema so
	err = db.QueryRowContext(ctx, `SELECT n.oid IS NOT NULL, coalesce(has_schema_privilege(n.oid, 'USAGE'), false),
			(SELECT coalesce(string_agg(relname::text, '/'), '') FROM pg_class WHERE relnamespace = n.oid AND relkind IN ('r', 'p')),
			(SELECT coalesce(max(nspname::text), '') FROM pg_namespace WHERE starts_with(nspname, $2) OR starts_with(nspname, $3)),
			CASE WHEN has_database_privilege(current_database(), 'CREATE') THEN ''
				ELSE format('GRANT CREATE ON DATABASE %I TO %I', current_database(), current_user) END
		FROM (VALUES (1)) AS one LEFT JOIN pg_namespace n ON nspname = $1`, schema, ReplacedSchema(schema, ReplacedPrefix), ReplacedSchema(cut, ReplacedPrefix)).
		Scan(&f.schema, &f.usable, &tables, &f.replaced, &f.grant)
	f.tables = strings.FieldsFunc(tables, func(r rune) bool { return r == '/' })
	if err == nil && f.has("holon_store") {
		err = db.QueryRowContext(ctx, `SELECT coalesce(max(module), ''), coalesce(max(store_id), '') FROM `+quoted(schema)+`.holon_store`).
			Scan(&f.owner, &f.storeID)
		f.owner, _, _ = strings.Cut(f.owner, ofRelease)
	}
	if err == nil && f.has(programsTable) {
		err = db.QueryRowContext(ctx, `SELECT coalesce(string_agg(program, chr(10) ORDER BY program), '') FROM `+quoted(schema)+`.`+programsTable).
			Scan(&programs)
		f.programs = strings.FieldsFunc(programs, func(r rune) bool { return r == '\n' })
	}
	if err != nil {
		return f, fmt.Errorf("look at schema %s: %w", schema, err)
	}
	return f, nil
}

// vet returns what the database has of the module, or why this node must not use that. It changes nothing.
func (s *postgresSetup) vet(ctx context.Context, db querier, known *note) (found, error) {
	f, err := find(ctx, db, s.schema.name)
	if err == nil {
		err = s.refusal(ctx, db, f, known)
	}
	if err == nil {
		err = s.checkSessions(ctx, f.schema)
	}
	if err == nil && f.has("holon_needs") {
		err = s.schema.checkNeeds(ctx, db)
	}
	return f, err
}

func (s *postgresSetup) refusal(ctx context.Context, db querier, f found, known *note) error {
	module, where, path := s.schema.module, s.schema.where.Where(), fileIn(s.store.dir, s.schema.module)
	other := known != nil && known.StoreID != f.storeID
	switch {
	case !f.schema && f.replaced != "":
		return &NoSchemaError{Module: module, Where: where, Replaced: f.replaced}
	case f.owner == module+unfinished && !s.store.server.Copy:
		return &UnfinishedCopyError{Module: module, Where: where}
	case f.owner != "" && f.owner != s.schema.owner, f.has(goose.DefaultTablename) && !f.has("holon_store"):
		return &ForeignError{Path: where, Module: module, Owner: f.owner}
	case other && sqlitefile.Size(path) > 0:
		return &InFileError{Module: module, Path: path, Where: where}
	case other:
		return &OtherStoreError{Module: module, Path: where, StoreID: f.storeID, Known: known.StoreID, Since: known.Since}
	case !f.schema && f.grant != "":
		return &NoSchemaError{Module: module, Where: where, Grant: f.grant}
	case f.schema && !f.usable:
		g, err := s.schema.missingGrants(ctx, db)
		return errors.Join(err, &GrantError{Module: module, Where: where, Grant: g.use})
	case s.joining:
		return nil
	}
	return s.stranger(f, known)
}

// checkSessions refuses a server, or a pooler before it, that does not give the module's transactions what they ask for.
func (s *postgresSetup) checkSessions(ctx context.Context, hasSchema bool) error {
	var schema, isolation string
	err := s.pools.writing.QueryRowContext(ctx, `SELECT coalesce(current_schema(), ''), current_setting('transaction_isolation')`).Scan(&schema, &isolation)
	if err != nil {
		return fmt.Errorf("check the sessions: %w", err)
	}
	if isolation != "serializable" {
		return s.ignored("the isolation level", "serializable", isolation)
	}
	if hasSchema && schema != s.schema.name {
		return s.ignored("the schema", s.schema.name, schema)
	}
	return nil
}

func (s *postgresSetup) ignored(what, asked, got string) error {
	return fmt.Errorf("the database at %s gives this node %s %q instead of %q: a pooler or proxy on the way drops session settings; "+
		"use the address of the server itself", s.schema.where.Where(), what, got, asked)
}

// identify makes the schema and this package's tables where they are missing, and reads the identity of the store.
func (s *postgresSetup) identify(ctx context.Context, db *sql.DB, known *note) error {
	var f found
	err := persist(ctx, func() (err error) { // nodes that start at once make the same things at once
		if f, err = s.vet(ctx, db, known); err != nil || s.complete(f) {
			return err
		}
		if err := s.furnish(ctx, db, f); err != nil {
			return fmt.Errorf("make the tables of the store: %w", err)
		}
		f, err = s.vet(ctx, db, known)
		return err
	})
	if err != nil {
		return err
	}
	s.store.identity.Store(&identity{storeID: f.storeID})
	if s.undecided, _ = errors.AsType[*OtherProgramError](s.stranger(f, known)); s.undecided != nil {
		return nil
	}
	return s.recordBeside(ctx, db, f.programs)
}

// complete reports whether furnish has nothing to do.
func (s *postgresSetup) complete(f found) bool {
	return f.storeID != "" && (s.program == "" || len(f.programs) > 0) &&
		!slices.ContainsFunc(serverTables[:], func(t [2]string) bool { return !f.has(t[0]) })
}

// furnish makes what is missing, all of it or nothing.
func (s *postgresSetup) furnish(ctx context.Context, db *sql.DB, f found) error {
	id, err := uuid.NewV7()
	if err != nil {
		return err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after a commit there is nothing to roll back
	if !f.schema {
		if _, err := tx.ExecContext(ctx, `CREATE SCHEMA IF NOT EXISTS `+quoted(s.schema.name)); err != nil {
			return err
		}
	}
	var current string
	if err := tx.QueryRowContext(ctx, `SELECT coalesce(current_schema(), '')`).Scan(&current); err != nil {
		return err
	}
	if current != s.schema.name {
		return s.ignored("the schema", s.schema.name, current)
	}
	for _, t := range serverTables {
		if f.has(t[0]) {
			continue
		}
		if _, err := tx.ExecContext(ctx, `CREATE TABLE `+s.schema.table(t[0])+` (`+t[1]+`)`); err != nil {
			return err
		}
		if f.has("holon_store") {
			if err := s.schema.grantAsStore(ctx, tx, t[0]); err != nil {
				return err
			}
		}
	}
	if f.storeID == "" {
		_, err = tx.ExecContext(ctx, `INSERT INTO `+s.schema.table("holon_store")+` (id, module, store_id, created_at, release) VALUES (1, $1, $2, $3, $4)`,
			s.schema.owner, id.String(), time.Now().UnixMicro(), s.schema.migrations.release)
	}
	if err == nil && s.program != "" && len(f.programs) == 0 {
		err = s.recordFirst(ctx, tx)
	}
	if err != nil {
		return err
	}
	return tx.Commit()
}

// warnOfFsync names a setting of the server that no session can make up for.
func (s *postgresSetup) warnOfFsync(ctx context.Context, db querier) error {
	var syncs bool
	err := db.QueryRowContext(ctx, `SELECT current_setting('fsync')::bool`).Scan(&syncs)
	if err == nil && !syncs {
		s.log.Warn("the database server runs with fsync=off: a crash of its machine can lose answered writes and corrupt the database",
			"at", s.schema.where.Where(), "hint", "set fsync=on in its postgresql.conf")
	}
	return err
}

// persist repeats work that another node has come before.
func persist(ctx context.Context, do func() error) error {
	for tries := 0; ; tries++ {
		err := do()
		again := postgres.KindOf(err) == postgres.Again || postgres.IsThere(err) || sqlState(err) == "42P06" // duplicate_schema
		if tries == 20 || !again || sleep(ctx, 10*time.Millisecond) != nil {
			return err
		}
	}
}

// migrating is the role of what changes the schema. Only its wait for a lock has a limit.
func (s *postgresSchema) migrating() postgres.Role {
	name := presence.SessionName(s.name, "schema")
	return postgres.Role{Schema: s.name, Name: name, Loose: true, Patient: true, LockTimeout: migrationLockTimeout}
}
