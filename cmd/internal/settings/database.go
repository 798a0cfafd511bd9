package settings

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/store"
)

// NewPostgresServerLookup returns a function that gives the PostgreSQL server of a module, or nil for a module on SQLite. The function
// itself is nil if no database is configured.
func NewPostgresServerLookup(s *Settings) (func(module string) *moduledb.Server, error) {
	if s.Config.Database == "" {
		return nil, nil
	}
	database, err := postgres.Parse(s.Config.Database)
	if err != nil {
		return nil, &exit.Error{Code: exit.Config, Text: fmt.Sprintf("database: %v (from %s)", err, s.Origin("database"))}
	}
	for _, name := range s.Config.DatabaseModules {
		if !s.Program.HasModule(name) {
			return nil, &exit.Error{Code: exit.Config, Text: fmt.Sprintf("database_modules: there is no module %q; the modules are %s", name,
				strings.Join(s.Program.ModuleNames(), ", "))}
		}
	}
	server := moduledb.Server{
		Database: database.WithConnections(s.Config.DatabaseConnections).WithStatementTimeout(s.Config.DatabaseTimeout),
		Prefix:   s.Config.DatabasePrefix, Program: program.GoModulePath(), Joining: len(s.Config.Join) > 0, StopsOlderNodes: s.Config.DatabaseStopOlder,
	}
	for _, name := range s.Placed {
		if _, err := server.Schema(name); err != nil {
			return nil, &exit.Error{Code: exit.Config, Text: "database_prefix: " + err.Error()}
		}
	}
	return func(module string) *moduledb.Server {
		if some := s.Config.DatabaseModules; len(some) > 0 && !slices.Contains(some, module) {
			return nil
		}
		return new(server)
	}, nil
}

// DatabasePrefixFlag returns " --database-prefix PREFIX", to append to a command that an error message suggests. It returns "" if no
// prefix is configured.
func DatabasePrefixFlag(s *Settings) string {
	if s.Config.DatabasePrefix == "" {
		return ""
	}
	return " --database-prefix " + s.Config.DatabasePrefix
}

// LogDatabaseWarnings warns if the database password is in the command line, or if the server's certificate is not verified.
func LogDatabaseWarnings(s *Settings, log *slog.Logger) {
	if s.Config.Database == "" {
		return
	}
	if s.Origin("database").Layer == loader.FromFlag && postgres.HasPassword(s.Config.Database) {
		log.Warn("every user of this machine can read the database password in the process list",
			"hint", "leave it out of --database and set PGPASSWORD, write it to ~/.pgpass, or set HOLON_DATABASE or HOLON_DATABASE_FILE")
	}
	if database, err := postgres.Parse(s.Config.Database); err == nil && database.HasUnverifiedHost() {
		log.Warn("the database server is on another machine, and its certificate is not checked: anyone on the network path can read and change all data",
			"at", database.Where(), "hint", "leave sslmode out of database and unset PGSSLMODE, or use sslmode=verify-full")
	}
}

// ExplainDatabaseError adds an exit code and advice for the user to a known database error. It returns other errors unchanged.
func ExplainDatabaseError(err error, s *Settings) error {
	address := terminal.ShellQuote(postgres.Redact(s.Config.Database)) + DatabasePrefixFlag(s)
	if _, ok := errors.AsType[*pg.InFileError](err); ok {
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: fmt.Sprintf("holon db copy --from %s --to %s   (it moves the data)\n"+
			"    To start without that data, use another data dir: --data-dir ./holon-data-2", s.Config.Data.Dir, address)}
	}
	if denied, ok := errors.AsType[*pg.GrantError](err); ok {
		return &exit.Error{Code: exit.Config, Text: denied.Error()}
	}
	if other, ok := errors.AsType[*pg.OtherProgramError](err); ok {
		return &exit.Error{Code: exit.Config, Text: other.Error(), Next: "run the same command with --database-prefix NAME_, which gives this program schemas of its own\n" +
			"    If the data is this program's, as after its Go module was renamed, add --new-store " + other.Module + " for one start, which keeps the data.\n" +
			"    Name every affected module in that one start."}
	}
	if other, ok := errors.AsType[*store.OtherStoreError](err); ok && other.Path != filepath.Join(s.Config.Data.Dir, store.FileOf(other.Module)) {
		return &exit.Error{Code: exit.Corrupt, Text: other.Error(), Next: "check --database and --database-prefix, or restore the database\n" +
			"    To continue with what the database has: run the same command with --new-store " + other.Module}
	}
	if reason := postgres.RefusalReason(err); reason != "" {
		next := "holon db init " + address
		if strings.Contains(reason, "parameter") {
			next = "correct that parameter in --database, or leave it out"
		}
		return &exit.Error{Code: exit.Config, Text: "the database server refuses this node: " + reason, Next: next}
	}
	missing, ok := errors.AsType[*pg.NoSchemaError](err)
	if ok && missing.Replaced != "" {
		return &exit.Error{Code: exit.Config, Text: missing.Error(), Next: "start the node without --database, in the data dir that has the files"}
	}
	if ok {
		return &exit.Error{Code: exit.Config, Text: missing.Error(), Next: "holon db init " + address + " --admin postgres://postgres@HOST\n" +
			"    Or have an administrator run: " + missing.Grant}
	}
	return err
}
