package data

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/kernel"
)

func newDBCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{Use: "db", Short: "set up a PostgreSQL database, or copy the modules' data to or from it"}, newDBInitCommand(e), newDBCopyCommand(e))
}

func newDBInitCommand(e program.CommandEnvironment) *cobra.Command {
	var adminURL string
	c := &cobra.Command{
		Use: "init [URL]", Short: "create the PostgreSQL database, role and schemas for the modules",
		Long: "init creates the PostgreSQL database in URL, its owner, and a schema for each module that stores data. It leaves alone what " +
			"exists already, so you can repeat it, for example after an upgrade that adds a module. Without URL it uses the setting database, " +
			"which HOLON_DATABASE_FILE can supply.\n\n" +
			"No superuser is needed. The account needs CREATEROLE only if the owner is missing, and CREATEDB only if the database is. A new " +
			"owner gets the password from URL, ~/.pgpass or PGPASSWORD, but never the password of --admin.",
		Example: "  holon db init postgres://holon@db/holon --admin postgres://postgres@db\n" +
			"  holon run --database postgres://holon@db/holon",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			url := s.Config.Database
			if len(args) > 0 {
				url = args[0]
			} else if url == "" {
				return exit.UsageError(c, "init needs the address of the database: give it as URL, or set HOLON_DATABASE or HOLON_DATABASE_FILE")
			}
			database, err := postgres.Parse(url)
			if err != nil {
				return exit.UsageError(c, err.Error())
			}
			creator := database
			if adminURL != "" {
				if creator, err = postgres.Parse(adminURL); err != nil {
					return exit.UsageError(c, "--admin: "+err.Error())
				}
			}
			if len(args) > 0 && postgres.HasPassword(url) || postgres.HasPassword(adminURL) {
				fmt.Fprintln(c.ErrOrStderr(), "warning: every account of this machine can read the password in the list of processes: write it to ~/.pgpass")
			}
			hasTenants := kernel.ProgramTenants(e.Program.Modules).Value.Name != ""
			modules, err := node.ModulesWithStores(s.WithAllModules())
			if err != nil {
				return err
			}
			schemas := make([]string, len(modules))
			for i, module := range modules {
				if schemas[i], err = (moduledb.Server{Prefix: s.Config.DatabasePrefix}).Schema(module); err != nil {
					return exit.UsageError(c, "database_prefix: "+err.Error())
				}
			}
			created, err := postgres.Prepare(c.Context(), creator, database, schemas)
			if err == nil && hasTenants {
				var role []string
				role, err = postgres.PrepareTenants(c.Context(), creator, database)
				created = append(created, role...)
			}
			for _, what := range created {
				fmt.Fprintln(c.OutOrStdout(), "made", what)
			}
			address := terminal.ShellQuote(postgres.Redact(url)) + settings.DatabasePrefixFlag(s)
			if err != nil {
				next := "correct that, and repeat the command"
				if postgres.KindOf(err) == postgres.Refused {
					next = "holon db init " + address + " --admin postgres://postgres@HOST"
				}
				return exit.Errorf(next, "cannot prepare the database at %s: %v", database.Where(), err)
			}
			next := "holon run --database " + address
			if len(args) == 0 {
				next = "holon run" + settings.DatabasePrefixFlag(s)
			}
			fmt.Fprintf(c.OutOrStdout(), "the database is ready for %s\nnext: %s\n", strings.Join(modules, ", "), next)
			return nil
		},
	}
	cmdutil.AddDataDirFlags(c)
	c.Flags().Lookup("data-dir").Hidden = true
	c.Flags().Lookup("database-prefix").Hidden = false
	c.Flags().StringVar(&adminURL, "admin", "", "URL of an account that may create databases and roles (default the account in URL)")
	return c
}
