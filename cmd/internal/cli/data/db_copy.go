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
	"holon/modules/storage"
	"holon/modules/storage/move"
	"holon/modules/storage/postgres"
)

// copying is a copy as it was typed.
type copying struct {
	from, to string
	only     []string
	check    bool
	output   terminal.OutputFormat

	// dir has the files or gets them, and url is that of the server.
	dir, url string
	server   postgres.Config
}

func newDBCopy(e program.Environment) *cobra.Command {
	var p copying
	c := &cobra.Command{
		Use: "copy --from DIR --to URL", Short: "move the modules' data to a PostgreSQL server, or back to files",
		Long: "copy brings the data of stopped nodes from a data dir to a database server, or back, one module after the other. Events that are\n" +
			"still to be delivered come along. Each table is read again on the other side, and its rows and checksum are compared.\n\n" +
			"Before it writes anything, it names every column that the other side would not keep. --check does only that, also while nodes run.\n\n" +
			"What was copied is kept where no node finds it: files in a folder replaced-<time> in the data dir, and a schema of the server under\n" +
			"the name <module>_replaced_<time>. So a node that is started with the old --database setting refuses, and does not go on with old data.\n\n" +
			"After a crash or a lost connection, type the same again: it passes over the modules that are done, and starts over with the next.",
		Example: "  holon db copy --from ./holon-data --to postgres://holon@db.example.com/holon\n" +
			"  holon db copy --from postgres://holon@db.example.com/holon --to ./holon-data\n" +
			"  holon db copy --from ./holon-data --to postgres://holon@db.example.com/holon --only order\n" +
			"  holon db copy --from ./holon-data --to postgres://holon@db.example.com/holon --check",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := p.read(c); err != nil {
				return err
			}
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			return p.do(c, s.WithAllModules())
		},
	}
	cmdutil.AddDataDirFlags(c)
	c.Flags().Lookup("data-dir").Hidden = true // --from or --to names it
	c.Flags().Lookup("database-prefix").Hidden = false
	c.Flags().StringVar(&p.from, "from", "", "where the data is: a data dir, or the address of a database")
	c.Flags().StringVar(&p.to, "to", "", "where it goes: the other of the two")
	c.Flags().StringSliceVar(&p.only, "only", nil, "move the data of these modules alone")
	c.Flags().BoolVar(&p.check, "check", false, "name what a copy would refuse, and change nothing")
	p.output.AddFlag(c)
	return c
}

// isURL matches both forms of an address. It also matches what is only meant as one, such as "user:x@db": errors would print that as
// the name of a folder.
var isURL = regexp.MustCompile(`://|(?i:password)\s*=|(^|\s)(host|hostaddr|port|dbname|user|service)\s*=|^(postgres(ql)?:/)?[^/]*:.*@`).MatchString

// read finds out which of the two is the server.
func (p *copying) read(c *cobra.Command) (err error) {
	switch {
	case p.from == "" || p.to == "":
		return exit.UsageError(c, "copy needs --from and --to: a data dir, and the address of a database")
	case isURL(p.from) && isURL(p.to):
		return exit.UsageError(c, "copy moves data between files and a server; from one server to another pg_dump and pg_restore do it")
	case !isURL(p.from) && !isURL(p.to):
		return exit.UsageError(c, "one of --from and --to is the address of a database, such as postgres://user@host/name; to copy files, use backup and restore")
	}
	if p.dir, p.url = p.from, p.to; isURL(p.from) {
		p.dir, p.url = p.to, p.from
	}
	if p.server, err = postgres.Parse(p.url); err != nil {
		return exit.UsageError(c, err.Error())
	}
	if postgres.HasPassword(p.url) {
		fmt.Fprintln(c.ErrOrStderr(), "warning: every account of this machine can read the password in the list of processes: set PGPASSWORD, or write it to ~/.pgpass")
	}
	return nil
}

func (p *copying) toServer() bool { return p.dir == p.from }

func (p *copying) do(c *cobra.Command, s *settings.Settings) (err error) {
	modules, err := node.Storing(s)
	if err != nil {
		return err
	}
	for _, module := range p.only {
		if !slices.Contains(modules, module) {
			return exit.Errorf("--only "+strings.Join(modules, ","), "no module %q keeps data", module)
		}
	}
	if len(p.only) > 0 {
		modules = p.only
	}
	if _, err := os.Stat(p.dir); err != nil && p.toServer() {
		return exit.Errorf("name the folder that has the data with --from", "look for data: %v", err)
	}
	if modules, err = p.withoutMoved(c, modules); err != nil {
		return err
	}
	mover, err := move.NewCopier(move.Params{
		DataDir: p.dir, Server: p.server.WithConnections(s.Config.DatabaseConnections), Prefix: s.Config.DatabasePrefix,
		Store: func(module, dataDir string, server *storage.Server) (*storage.DB, error) {
			return node.Store(s, module, dataDir, server)
		},
		Tell: func(what string) { fmt.Fprintln(c.ErrOrStderr(), what) },
	})
	if err != nil {
		return p.copyRefused(err, s, "")
	}
	defer func() { err = errors.Join(err, mover.Close()) }()
	check, one := mover.CheckCopyToPostgres, mover.CopyToPostgres
	if !p.toServer() {
		check, one = mover.CheckCopyToSQLite, mover.CopyToSQLite
	}
	checked, err := p.checkAll(c.Context(), check, modules, s)
	if err != nil {
		return err
	}
	if p.check {
		return p.printChecked(c, checked, modules)
	}
	var done []move.Result
	for _, module := range modules {
		r, err := one(c.Context(), module)
		if err == nil && !p.toServer() && r.StoreID != "" {
			err = moves.Restore(p.dir, s.Program.Version, nil, []string{module})
		}
		if err != nil {
			return errors.Join(p.copyRefused(err, s, module), p.print(c, done))
		}
		done = append(done, r)
	}
	if !slices.ContainsFunc(done, func(r move.Result) bool { return r.StoreID != "" }) {
		return p.noData(modules)
	}
	if err := p.print(c, done); err != nil || p.output == "json" {
		return err
	}
	return p.printNext(c.OutOrStdout(), done, s)
}

func (p *copying) noData(modules []string) error {
	from := p.dir
	if !p.toServer() {
		from = postgres.Redact(p.url)
	}
	return exit.Errorf("check --from", "%s has no data of %s", from, cmp.Or(strings.Join(modules, ", "), "any module"))
}

// checkAll names the columns of all modules that cannot be copied, so that no module moves while another has to stay. Before a copy it
// passes over other errors: the copy may not meet them, as it migrates first, and else it reports them itself.
func (p *copying) checkAll(ctx context.Context, check func(context.Context, string) (move.Result, error), modules []string, s *settings.Settings) (
	checked []move.Result, err error) {
	var unlike []error
	for _, module := range modules {
		switch r, err := check(ctx, module); {
		case err == nil:
			checked = append(checked, r)
		case isA[*move.IncompatibleError](err):
			unlike = append(unlike, err)
		case p.check || ctx.Err() != nil || postgres.KindOf(err) == postgres.Unavailable:
			return nil, p.copyRefused(err, s, module)
		}
	}
	if len(unlike) > 0 {
		return nil, exit.Errorf("nothing was copied; correct these, and type the same again", "%v", errors.Join(unlike...))
	}
	return checked, nil
}

// printChecked writes what a check has read.
func (p *copying) printChecked(c *cobra.Command, checked []move.Result, modules []string) error {
	if !slices.ContainsFunc(checked, func(r move.Result) bool { return len(r.Tables) > 0 }) {
		return p.noData(modules)
	}
	if p.output == "json" {
		return terminal.PrintJSON(c, checked)
	}
	t := terminal.NewTable("MODULE", "TABLE", "ROWS")
	for _, r := range checked {
		for _, one := range r.Tables {
			t.Row(r.Module, one.Name, strconv.FormatInt(one.Rows, 10))
		}
	}
	if err := t.Print(c.OutOrStdout()); err != nil {
		return err
	}
	fmt.Fprintln(c.OutOrStdout(), "\nall columns can be copied; nothing was changed\nnext: stop the nodes, and type the same without --check")
	return nil
}

// print writes what was compared.
func (p *copying) print(c *cobra.Command, done []move.Result) error {
	if p.output == "json" {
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
		for _, one := range r.Tables {
			t.Row(r.Module, one.Name, strconv.FormatInt(one.Rows, 10), one.Checksum)
		}
	}
	return t.Print(c.OutOrStdout())
}

// printNext says where the old data is, and how to go on.
func (p *copying) printNext(w io.Writer, done []move.Result, s *settings.Settings) error {
	var replaced []string
	for _, r := range done {
		if r.Replaced != "" && !slices.Contains(replaced, r.Replaced) {
			replaced = append(replaced, r.Replaced)
		}
	}
	fmt.Fprintln(w)
	if len(replaced) > 0 && p.toServer() {
		fmt.Fprintf(w, "the files from before are in %s; delete them when you are sure\n", strings.Join(replaced, ", "))
	} else if len(replaced) > 0 {
		fmt.Fprintf(w, "the server has the data from before in the schemas %s; drop them when you are sure\n", strings.Join(replaced, ", "))
	}
	all, err := node.Storing(s)
	if err != nil {
		return err
	}
	next := "holon run"
	if filepath.Clean(p.dir) != filepath.Clean(s.Config.Data.Dir) {
		next += " --data-dir " + terminal.ShellQuote(p.dir)
	}
	onServer := slices.DeleteFunc(slices.Clone(all), func(module string) bool {
		_, err := os.Stat(filepath.Join(p.dir, storage.FileOf(module)))
		return err == nil
	})
	if len(onServer) > 0 {
		next += " --database " + terminal.ShellQuote(postgres.Redact(p.url)) + settings.DatabasePrefixFlag(s)
	}
	if len(onServer) > 0 && len(onServer) < len(all) {
		next += " --database-modules " + strings.Join(onServer, ",")
	}
	fmt.Fprintln(w, "next:", next)
	return nil
}

// withoutMoved leaves the modules out of a copy to a server whose data has left the data dir, and says so.
func (p *copying) withoutMoved(c *cobra.Command, modules []string) ([]string, error) {
	if !p.toServer() {
		return modules, nil
	}
	if err := refuseMoved(p.dir, p.only); err != nil {
		return nil, err
	}
	records, err := moves.Read(p.dir)
	return slices.DeleteFunc(slices.Clone(modules), func(module string) bool {
		r, away := records.MovedOut(module)
		if away {
			fmt.Fprintf(c.ErrOrStderr(), "%s: copy it from that node's data dir\n", r.DescribeMoveOut())
		}
		return away
	}), err
}

// copyRefused adds the command to type next to an error of db copy.
func (p *copying) copyRefused(err error, s *settings.Settings, module string) error {
	running, isRunning := errors.AsType[*move.RunningError](err)
	exists, isThere := errors.AsType[*move.ExistsError](err)
	differ, isDifferent := errors.AsType[*move.MismatchError](err)
	schema := s.Config.DatabasePrefix + module
	again := "type the same again: it starts over with module " + module
	switch {
	case errors.Is(err, context.Canceled):
		return exit.Errorf(again, "interrupted")
	case isRunning:
		return &exit.Error{Code: exit.InUse, Text: running.Error(), Next: "stop them, and type the same again"}
	case isThere && exists.Server:
		return exit.Errorf(fmt.Sprintf(`use another database or --database-prefix. If nobody needs the data there: DROP SCHEMA "%s" CASCADE`, schema), "%v", err)
	case isThere:
		return exit.Errorf("use another folder", "%v", err)
	case isDifferent:
		return exit.Errorf(fmt.Sprintf("one of them was used after a copy that was interrupted. To keep what the server has, move %s to another folder.\n"+
			`    To keep the file: ALTER SCHEMA "%s" RENAME TO "%s_old". Then type the same again`, differ.File, schema, schema), "%v", err)
	case isA[*storage.GrantError](err):
		return exit.Errorf("then type the same again", "%v", err)
	case isA[*storage.OtherProgramError](err):
		return exit.Errorf("copy with that program, or name this program's schemas with --database-prefix", "%v", err)
	case isA[*storage.NoSchemaError](err), postgres.KindOf(err) == postgres.Refused:
		return exit.Errorf("holon db init "+terminal.ShellQuote(postgres.Redact(p.url))+settings.DatabasePrefixFlag(s)+" --admin postgres://postgres@HOST", "%v", err)
	case isA[*move.IncompatibleError](err):
		return exit.Errorf("mend that, and "+again, "%v", err)
	case errors.Is(err, move.ErrPendingMigrations):
		return exit.Errorf("start this release on the data once, or copy without --check, which migrates first", "%v", err)
	case isA[*storage.LaterSchemaError](err):
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "copy with the release that ran last on this data"}
	case postgres.KindOf(err) == postgres.Unavailable:
		return exit.Errorf(again, "the database server at %s cannot be reached: %v", p.server.Where(), err)
	case datadir.IsDiskFull(err):
		return exit.Errorf("make room there, and "+again, "%v", err)
	case module == "" || isA[*storage.LockedError](err):
		return err
	}
	return ondemand.AdviseRestore(err, p.dir, []string{module})
}
