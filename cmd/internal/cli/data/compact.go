package data

import (
	"errors"

	"github.com/spf13/cobra"

	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/sqlite"
)

func newCompactCommand(e program.CommandEnvironment) *cobra.Command {
	var only []string
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "compact", Short: "shrink the database files of a stopped node",
		Long: "compact shrinks the SQLite files of a stopped node, by rewriting them without their unused space. It needs free disk space for " +
			"two more copies of the largest module. A crash damages no file.\n\n" +
			"Running nodes shrink their files by themselves, a little at a time. Only files that release 0.1 created need compact, once.",
		Example: "  holon compact --data-dir /var/lib/holon\n" +
			"  holon compact --only order",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			modules, err := modulesWithSQLiteFiles(c.Context(), s.Config.Data.Dir, only, "holon compact")
			if err != nil {
				return err
			}
			done := make([]sqlite.Compacted, 0, len(modules))
			for _, module := range modules {
				result, err := sqlite.Compact(c.Context(), s.Config.Data.Dir, module)
				if datadir.IsDiskFull(err) {
					return exit.Errorf("free some space there, and repeat the command", "%v", err)
				}
				if locked, ok := errors.AsType[*disk.LockedError](err); ok && locked.Owner.Node != "" {
					return &exit.Error{Code: exit.InUse, Text: locked.Error(), Next: "stop node " + locked.Owner.Node + " first, and repeat the command"}
				}
				if err != nil {
					return ondemand.AddRestoreAdvice(err, s.Config.Data.Dir, []string{module})
				}
				done = append(done, result)
			}
			if output == "json" {
				return terminal.PrintJSON(c, done)
			}
			t := terminal.NewTable("MODULE", "BEFORE", "AFTER")
			for _, result := range done {
				t.Row(result.Module, terminal.FormatBytes(result.Before), terminal.FormatBytes(result.After))
			}
			return t.Print(c.OutOrStdout())
		},
	}
	cmdutil.AddDataDirFlags(c)
	c.Flags().StringSliceVar(&only, "only", nil, "compact only these modules")
	output.AddFlag(c)
	return c
}
