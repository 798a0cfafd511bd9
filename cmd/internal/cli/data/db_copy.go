package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
)

// dbCopyCommand holds the flags of `holon db copy`, and copies the data between SQLite and PostgreSQL.
type dbCopyCommand struct {
	from, to  string
	only      []string
	checkOnly bool
	output    terminal.OutputFormat

	// dir is the data dir with the SQLite files, and url is the address of the PostgreSQL database. Either can be the source. The
	// field server holds the parsed address.
	dir, url string
	server   postgres.Config
}

func newDBCopyCommand(e program.CommandEnvironment) *cobra.Command {
	var cp dbCopyCommand
	c := &cobra.Command{
		Use: "copy --from DIR --to URL", Short: "move the modules' data from SQLite to PostgreSQL, or back",
		Long: "copy moves the data of stopped nodes from the SQLite files in a data dir to a PostgreSQL database, or back. That includes " +
			"undelivered events. It reads each copied table back, and compares the rows and checksums.\n\n" +
			"Before it writes anything, copy lists every column that the other engine cannot store unchanged. --check does only that, and " +
			"works while nodes run.\n\n" +
			"The old data is set aside: files move to a folder replaced-<time> in the data dir, and a schema is renamed to " +
			"<module>_replaced_<time>. A node with the old --database setting therefore refuses to start.\n\n" +
			"After a crash or a lost connection, repeat the command. It skips the modules that are done, and starts the next one over.",
		Example: "  holon db copy --from ./holon-data --to postgres://holon@db/holon --check\n" +
			"  holon db copy --from ./holon-data --to postgres://holon@db/holon\n" +
			"  holon db copy --from ./holon-data --to postgres://holon@db/holon --only order\n" +
			"  holon db copy --from postgres://holon@db/holon --to ./holon-data",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := cp.parseSourceAndDestination(c); err != nil {
				return err
			}
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			return cp.run(c, s.WithAllModules())
		},
	}
	cmdutil.AddDataDirFlags(c)
	c.Flags().Lookup("data-dir").Hidden = true // --from or --to names the data dir
	c.Flags().Lookup("database-prefix").Hidden = false
	c.Flags().StringVar(&cp.from, "from", "", "the source: a data dir, or the URL of a database")
	c.Flags().StringVar(&cp.to, "to", "", "the destination: the URL of a database, or a data dir")
	c.Flags().StringSliceVar(&cp.only, "only", nil, "move only the data of these modules")
	c.Flags().BoolVar(&cp.checkOnly, "check", false, "list the columns that cannot be copied, and change nothing")
	cp.output.AddFlag(c)
	return c
}

// isDatabaseAddress reports whether a text is a PostgreSQL address, as a URL or as key=value pairs. It deliberately matches malformed
// addresses too, such as "user:x@db". If these were taken for folder names, error messages would reveal the password.
var isDatabaseAddress = regexp.MustCompile(`://|(?i:password)\s*=|(^|\s)(host|hostaddr|port|dbname|user|service)\s*=|^(postgres(ql)?:/)?[^/]*:.*@`).MatchString

// parseSourceAndDestination checks that exactly one of --from and --to is a database address. It stores that address and the data dir
// in cp.
func (cp *dbCopyCommand) parseSourceAndDestination(c *cobra.Command) (err error) {
	switch {
	case cp.from == "" || cp.to == "":
		return exit.UsageError(c, "copy needs --from and --to: a data dir, and the address of a database")
	case isDatabaseAddress(cp.from) && isDatabaseAddress(cp.to):
		return exit.UsageError(c, "copy moves data between files and a server; between two servers, use pg_dump and pg_restore")
	case !isDatabaseAddress(cp.from) && !isDatabaseAddress(cp.to):
		return exit.UsageError(c, "one of --from and --to is the address of a database, such as postgres://user@host/name; to copy files, use backup and restore")
	}
	if cp.dir, cp.url = cp.from, cp.to; isDatabaseAddress(cp.from) {
		cp.dir, cp.url = cp.to, cp.from
	}
	if cp.server, err = postgres.Parse(cp.url); err != nil {
		return exit.UsageError(c, err.Error())
	}
	if postgres.HasPassword(cp.url) {
		fmt.Fprintln(c.ErrOrStderr(), "warning: every account of this machine can read the password in the list of processes: set PGPASSWORD, or write it to ~/.pgpass")
	}
	return nil
}

func (cp *dbCopyCommand) copiesToPostgres() bool { return cp.dir == cp.from }

// run checks all modules, and then copies them one by one, unless --check is set.
func (cp *dbCopyCommand) run(c *cobra.Command, s *settings.Settings) (err error) {
	modules, err := node.ModulesWithStores(s)
	if err != nil {
		return err
	}
	for _, module := range cp.only {
		if !slices.Contains(modules, module) {
			return exit.Errorf("--only "+strings.Join(modules, ","), "no module %q keeps data", module)
		}
	}
	if len(cp.only) > 0 {
		modules = cp.only
	}
	if _, err := os.Stat(cp.dir); err != nil && cp.copiesToPostgres() {
		return exit.Errorf("name the folder that has the data with --from", "cannot read the data dir: %v", err)
	}
	if modules, err = cp.skipMovedModules(c, modules); err != nil {
		return err
	}
	if modules, err = cp.skipAdoptingModules(c, s, modules); err != nil {
		return err
	}
	copier, err := dbcopy.NewCopier(dbcopy.Params{
		DataDir: cp.dir, Server: cp.server.WithConnections(s.Config.DatabaseConnections), Prefix: s.Config.DatabasePrefix,
		Store: func(module, dataDir string, server *moduledb.Server) (*moduledb.DB, error) {
			return node.UnopenedStore(s, module, dataDir, server)
		},
		Tell: func(what string) { fmt.Fprintln(c.ErrOrStderr(), what) },
	})
	if err != nil {
		return cp.explainError(err, s, "")
	}
	defer func() { err = errors.Join(err, copier.Close()) }()
	check, copyModule := copier.CheckCopyToPostgres, copier.CopyToPostgres
	if !cp.copiesToPostgres() {
		check, copyModule = copier.CheckCopyToSQLite, copier.CopyToSQLite
	}
	checked, err := cp.checkModules(c.Context(), check, modules, s)
	if err != nil {
		return err
	}
	if cp.checkOnly {
		return cp.printCheckResults(c, checked, modules)
	}
	var done []dbcopy.Result
	for _, module := range modules {
		r, err := copyModule(c.Context(), module)
		if err == nil && !cp.copiesToPostgres() && r.StoreID != "" {
			err = moves.Restore(cp.dir, s.Program.Version, nil, []string{module})
		}
		if err != nil {
			return errors.Join(cp.explainError(err, s, module), cp.printCopyResults(c, done))
		}
		done = append(done, r)
	}
	if !slices.ContainsFunc(done, func(r dbcopy.Result) bool { return r.StoreID != "" }) {
		return cp.noDataError(modules)
	}
	if err := cp.printCopyResults(c, done); err != nil || cp.output == "json" {
		return err
	}
	return cp.printNextSteps(c.OutOrStdout(), done, s)
}

// noDataError returns the error for a source that has no data of any of these modules.
func (cp *dbCopyCommand) noDataError(modules []string) error {
	from := cp.dir
	if !cp.copiesToPostgres() {
		from = postgres.Redact(cp.url)
	}
	return exit.Errorf("check --from", "%s has no data of %s", from, cmp.Or(strings.Join(modules, ", "), "any module"))
}

// checkModules checks that every column of the modules' tables can be copied. One error names all columns that cannot. Checking first
// avoids copying only some of the modules.
//
// With --check, any other error is returned too. Without it, only a cancellation or an unreachable server is. The other errors are
// left to the copy, whose schema migrations may fix them.
func (cp *dbCopyCommand) checkModules(ctx context.Context, check func(context.Context, string) (dbcopy.Result, error), modules []string, s *settings.Settings) (
	checked []dbcopy.Result, err error) {
	var incompatible []error
	for _, module := range modules {
		switch r, err := check(ctx, module); {
		case err == nil:
			checked = append(checked, r)
		case hasErrorType[*dbcopy.IncompatibleError](err):
			incompatible = append(incompatible, err)
		case cp.checkOnly || ctx.Err() != nil || postgres.KindOf(err) == postgres.Unavailable:
			return nil, cp.explainError(err, s, module)
		}
	}
	if len(incompatible) > 0 {
		return nil, exit.Errorf("nothing was copied; correct these, and repeat the command", "%v", errors.Join(incompatible...))
	}
	return checked, nil
}

// printCheckResults prints the result of --check: each table with its number of rows.
func (cp *dbCopyCommand) printCheckResults(c *cobra.Command, checked []dbcopy.Result, modules []string) error {
	if !slices.ContainsFunc(checked, func(r dbcopy.Result) bool { return len(r.Tables) > 0 }) {
		return cp.noDataError(modules)
	}
	if cp.output == "json" {
		return terminal.PrintJSON(c, checked)
	}
	t := terminal.NewTable("MODULE", "TABLE", "ROWS")
	for _, r := range checked {
		for _, table := range r.Tables {
			t.Row(r.Module, table.Name, strconv.FormatInt(table.Rows, 10))
		}
	}
	if err := t.Print(c.OutOrStdout()); err != nil {
		return err
	}
	fmt.Fprintln(c.OutOrStdout(), "\nall columns can be copied; nothing was changed")
	cp.printLikeNote(c.OutOrStdout())
	fmt.Fprintln(c.OutOrStdout(), "next: stop the nodes, and repeat the command without --check")
	return nil
}

// printCopyResults prints each copied table with its number of rows and its checksum.
func (cp *dbCopyCommand) printCopyResults(c *cobra.Command, done []dbcopy.Result) error {
	if cp.output == "json" {
		return terminal.PrintJSON(c, done)
	}
	if len(done) == 0 {
		return nil
	}
	t := terminal.NewTable("MODULE", "TABLE", "ROWS", "CHECKSUM ON BOTH SIDES")
	for _, r := range done {
		switch {
		case r.StoreID == "":
			t.Row(r.Module, "", "", "has no data there")
		case len(r.Tables) == 0:
			t.Row(r.Module, "", "", "was moved before")
		}
		for _, table := range r.Tables {
			t.Row(r.Module, table.Name, strconv.FormatInt(table.Rows, 10), table.Checksum)
		}
	}
	return t.Print(c.OutOrStdout())
}

// printNextSteps prints where the old data is, and the command that starts a node on the copied data.
func (cp *dbCopyCommand) printNextSteps(w io.Writer, done []dbcopy.Result, s *settings.Settings) error {
	var replaced []string
	for _, r := range done {
		if r.Replaced != "" && !slices.Contains(replaced, r.Replaced) {
			replaced = append(replaced, r.Replaced)
		}
	}
	fmt.Fprintln(w)
	if len(replaced) > 0 && cp.copiesToPostgres() {
		fmt.Fprintf(w, "the files from before are in %s; delete them when you are sure\n", strings.Join(replaced, ", "))
	} else if len(replaced) > 0 {
		fmt.Fprintf(w, "the server has the data from before in the schemas %s; drop them when you are sure\n", strings.Join(replaced, ", "))
	}
	all, err := node.ModulesWithStores(s)
	if err != nil {
		return err
	}
	next := "holon run"
	if filepath.Clean(cp.dir) != filepath.Clean(s.Config.Data.Dir) {
		next += " --data-dir " + terminal.ShellQuote(cp.dir)
	}
	onServer := slices.DeleteFunc(slices.Clone(all), func(module string) bool {
		_, err := os.Stat(filepath.Join(cp.dir, store.FileOf(module)))
		return err == nil
	})
	if len(onServer) > 0 {
		next += " --database " + terminal.ShellQuote(postgres.Redact(cp.url)) + settings.DatabasePrefixFlag(s)
	}
	if len(onServer) > 0 && len(onServer) < len(all) {
		next += " --database-modules " + strings.Join(onServer, ",")
	}
	cp.printLikeNote(w)
	fmt.Fprintln(w, "next:", next)
	return nil
}

// printLikeNote names the most common difference that causes no error in a module that is not portable. A copy cannot see its queries.
func (cp *dbCopyCommand) printLikeNote(w io.Writer) {
	if cp.copiesToPostgres() {
		fmt.Fprintln(w, "note: in a module that is not portable, LIKE has ignored case on SQLite; in a search, write lower(a) LIKE lower(b)")
	}
}

// skipMovedModules filters out the modules that `holon move` has moved to another node, and prints a line for each. It fails if --only
// names such a module. Nothing is filtered if the source is PostgreSQL.
func (cp *dbCopyCommand) skipMovedModules(c *cobra.Command, modules []string) ([]string, error) {
	if !cp.copiesToPostgres() {
		return modules, nil
	}
	if err := checkModulesNotMoved(cp.dir, cp.only); err != nil {
		return nil, err
	}
	records, err := moves.Read(cp.dir)
	return slices.DeleteFunc(slices.Clone(modules), func(module string) bool {
		r, away := records.FindMoveOut(module)
		if away {
			fmt.Fprintf(c.ErrOrStderr(), "%s: copy it from that node's data dir\n", r.DescribeMoveOut())
		}
		return away
	}), err
}

// skipAdoptingModules filters out the modules that have adopted a PostgreSQL schema, and prints a line for each. It fails if --only
// names such a module.
func (cp *dbCopyCommand) skipAdoptingModules(c *cobra.Command, s *settings.Settings, modules []string) (copied []string, err error) {
	adopted, err := node.AdoptedSchemas(s)
	for _, module := range modules {
		text := fmt.Sprintf("module %s has adopted the tables of the PostgreSQL schema %s, which db copy does not cover", module, adopted[module])
		switch {
		case adopted[module] == "":
			copied = append(copied, module)
		case len(cp.only) > 0:
			return nil, exit.Errorf("leave it out of --only; to take it to another server, use pg_dump and pg_restore", "%s", text)
		default:
			fmt.Fprintf(c.ErrOrStderr(), "%s: it stays on the server\n", text)
		}
	}
	return copied, err
}

// explainError adds the operator's next step to an error of the copy. module is empty if the error concerns no single module.
func (cp *dbCopyCommand) explainError(err error, s *settings.Settings, module string) error {
	running, isRunning := errors.AsType[*dbcopy.RunningError](err)
	exists, targetExists := errors.AsType[*dbcopy.ExistsError](err)
	differ, isDifferent := errors.AsType[*dbcopy.MismatchError](err)
	schema := s.Config.DatabasePrefix + module
	again := "repeat the command: it starts over with module " + module
	switch {
	case errors.Is(err, context.Canceled):
		return exit.Errorf(again, "interrupted")
	case isRunning:
		return &exit.Error{Code: exit.InUse, Text: running.Error(), Next: "stop them, and repeat the command"}
	case targetExists && exists.Server:
		return exit.Errorf(fmt.Sprintf(`use another database or --database-prefix. If nobody needs the data there: DROP SCHEMA "%s" CASCADE`, schema), "%v", err)
	case targetExists:
		return exit.Errorf("use another folder", "%v", err)
	case isDifferent:
		return exit.Errorf(fmt.Sprintf("one of them was used after a copy that was interrupted. To keep what the server has, move %s to another folder.\n"+
			`    To keep the file: ALTER SCHEMA "%s" RENAME TO "%s_old". Then repeat the command`, differ.File, schema, schema), "%v", err)
	case hasErrorType[*pg.GrantError](err):
		return exit.Errorf("then repeat the command", "%v", err)
	case hasErrorType[*pg.OtherProgramError](err):
		return exit.Errorf("copy with that program, or name this program's schemas with --database-prefix", "%v", err)
	case hasErrorType[*pg.NoSchemaError](err), postgres.KindOf(err) == postgres.Refused:
		return exit.Errorf("holon db init "+terminal.ShellQuote(postgres.Redact(cp.url))+settings.DatabasePrefixFlag(s)+" --admin postgres://postgres@HOST", "%v", err)
	case hasErrorType[*dbcopy.IncompatibleError](err):
		return exit.Errorf("correct that, and "+again, "%v", err)
	case errors.Is(err, dbcopy.ErrPendingMigrations):
		return exit.Errorf("start this release on the data once, or copy without --check, which migrates first", "%v", err)
	case hasErrorType[*migrate.LaterSchemaError](err):
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "copy with the release that ran last on this data"}
	case postgres.KindOf(err) == postgres.Unavailable:
		return exit.Errorf(again, "the database server at %s cannot be reached: %v", cp.server.Where(), err)
	case datadir.IsDiskFull(err):
		return exit.Errorf("free some space there, and "+again, "%v", err)
	case module == "" || hasErrorType[*disk.LockedError](err):
		return err
	}
	return ondemand.AddRestoreAdvice(err, cp.dir, []string{module})
}
