package storage

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"

	"holon/modules/storage/internal/presence"
	"holon/modules/storage/internal/sqlitefile"
	"holon/modules/storage/postgres"
	"holon/transport/wake"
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

// A schema records the programs that use it. Two programs that each have a module of one name would otherwise share its data, such as
// accounts, without anybody's knowledge.

const programsTable = "holon_programs"

// postgresSetup makes sure at a start that a schema holds the store that the node expects, and that this program may use it. It creates
// the schema and holon's own tables if they are missing.
type postgresSetup struct {
	schema *postgresSchema
	pools  *sessions
	store  *storeTracker
	log    *slog.Logger
	// program and joining are those of Server.
	program string
	joining bool
	// undecided is set while Admit has to decide.
	undecided *OtherProgramError
}

// identify makes the schema and this package's tables where they are missing, and reads the identity of the store.
func (s *postgresSetup) identify(ctx context.Context, db *sql.DB, known *note) error {
	var f found
	err := persist(ctx, func() (err error) { // nodes that start at once make the same things at once
		if f, err = s.vet(ctx, db, known); err != nil || s.complete(f) {
			return err
		}
		if err := withTx(ctx, db, func(tx *sql.Tx) error { return s.furnish(ctx, tx, f) }); err != nil {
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

// persist repeats work that another node has come before.
func persist(ctx context.Context, do func() error) error {
	for tries := 0; ; tries++ {
		err := do()
		again := postgres.KindOf(err) == postgres.Again || postgres.IsThere(err) || sqlState(err) == "42P06" // duplicate_schema
		if tries == 20 || !again || wake.Sleep(ctx, 10*time.Millisecond) != nil {
			return err
		}
	}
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

// complete reports whether furnish has nothing to do.
func (s *postgresSetup) complete(f found) bool {
	return f.storeID != "" && (s.program == "" || len(f.programs) > 0) &&
		!slices.ContainsFunc(serverTables[:], func(t [2]string) bool { return !f.has(t[0]) })
}

// furnish makes what is missing, all of it or nothing.
func (s *postgresSetup) furnish(ctx context.Context, tx *sql.Tx, f found) error {
	id, err := uuid.NewV7()
	if err != nil {
		return err
	}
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
	return err
}

// stranger returns an *OtherProgramError if the schema is another program's and this node has not used it before. known is what the data
// dir remembers, which is this store or nil.
func (s *postgresSetup) stranger(f found, known *note) error {
	if s.program == "" || len(f.programs) == 0 || slices.Contains(f.programs, s.program) || known != nil || s.store.newStore {
		return nil
	}
	return &OtherProgramError{Module: s.schema.module, Where: s.schema.where.Where(), Schema: s.schema.name, Program: s.program, Others: f.programs}
}

// recordFirst records this program if the schema has none. Of two programs that start at once, one does.
func (s *postgresSetup) recordFirst(ctx context.Context, tx *sql.Tx) error {
	table := s.schema.table(programsTable)
	_, err := tx.ExecContext(ctx, `LOCK TABLE `+table+` IN SHARE ROW EXCLUSIVE MODE`)
	if err == nil {
		_, err = tx.ExecContext(ctx, `INSERT INTO `+table+` (program) SELECT $1::text WHERE NOT EXISTS (SELECT FROM `+table+`)`, s.program)
	}
	return err
}

// recordBeside records this program in a schema that has others, which Params.NewStore removes.
func (s *postgresSetup) recordBeside(ctx context.Context, db *sql.DB, programs []string) error {
	others := slices.DeleteFunc(slices.Clone(programs), func(p string) bool { return p == s.program })
	switch {
	case s.program == "" || len(others) == 0:
		return nil
	case s.store.newStore:
		s.log.Warn("this program takes the module's schema over", "schema", s.schema.name, "from", others)
	case !s.joining:
		s.log.Warn("another program uses the module's schema too, and sees the same data", "schema", s.schema.name, "programs", others,
			"hint", "give each program its own --database-prefix; if this program was renamed, start it once with --new-store "+s.schema.module)
	}
	if len(others) < len(programs) && !s.store.newStore {
		return nil
	}
	table := s.schema.table(programsTable)
	_, err := db.ExecContext(ctx, `WITH gone AS (DELETE FROM `+table+` WHERE $2 AND program <> $1)
		INSERT INTO `+table+` (program) VALUES ($1) ON CONFLICT DO NOTHING`, s.program, s.store.newStore)
	if err != nil {
		return fmt.Errorf("record the program: %w", err)
	}
	return nil
}

// admitProgram records that this program shares the schema with the programs that undecided names.
func (s *postgresSetup) admitProgram(ctx context.Context) error {
	if err := s.recordBeside(ctx, s.pools.upkeep, s.undecided.Others); err != nil {
		return err
	}
	s.undecided = nil
	return s.store.remember()
}

// warnOfGrants names the rights that requests may lack. It does not refuse: an administrator may have withheld them on purpose.
func (s *postgresSetup) warnOfGrants(ctx context.Context, db querier) error {
	g, err := s.schema.missingGrants(ctx, db)
	if g.use != "" {
		s.log.Warn("the role lacks rights in the module's schema, so requests may fail", "hint", "have an administrator run "+g.use)
	}
	return err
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

// OtherProgramError says that a module's schema belongs to another program. Params.NewStore takes it over.
type OtherProgramError struct {
	Module, Where, Schema string
	// Program is the one that runs, and Others are those that the schema records.
	Program string
	Others  []string
}

// Error names both programs. In brackets, the command line does not take "holon" for its own name and replace it.
func (e *OtherProgramError) Error() string {
	return fmt.Sprintf("schema %s in the database at %s has the data of module %s of the program %v, and this program is [%s]",
		e.Schema, e.Where, e.Module, e.Others, e.Program)
}
