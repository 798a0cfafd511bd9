package storage

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"slices"
)

// A schema records the programs that use it. Two programs that each have a module of one name would otherwise share its data, such as
// accounts, without anybody's knowledge.

const programsTable = "holon_programs"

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

// Admit decides on a schema of another program, which Open leaves undecided for Server.Joining. shared says that a node of the same
// cluster has this store open: then the two programs are parts of one system. Otherwise the error is an *OtherProgramError, and the
// caller closes the database. For all other stores it does nothing.
func (d *DB) Admit(ctx context.Context, shared bool) error {
	s, ok := d.engine.(*server)
	switch {
	case !ok || s.setup.undecided == nil:
		return nil
	case !shared:
		return s.setup.undecided
	case !d.inFlight.Begin():
		return d.notOpen()
	}
	defer d.inFlight.End()
	return s.setup.admitProgram(ctx)
}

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

// admitProgram records that this program shares the schema with the programs that undecided names.
func (s *postgresSetup) admitProgram(ctx context.Context) error {
	if err := s.recordBeside(ctx, s.pools.upkeep, s.undecided.Others); err != nil {
		return err
	}
	s.undecided = nil
	return s.store.remember()
}
