package data

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
)

func NewCompact(e program.Environment) *cobra.Command {
	var only []string
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "compact", Short: "shrink the database files of a stopped node",
		Long: "compact rewrites the database files of a stopped node without their free space. Running nodes do so\n" +
			"by themselves, a little at a time, except for files that release 0.1 created, which need compact once.\n" +
			"The disk needs room for two more copies of the largest module. A crash damages no file.",
		Example: "  holon compact --data-dir /var/lib/holon\n" +
			"  holon compact --only order",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			modules, err := storedIn(c.Context(), s.Config.Data.Dir, only, "holon compact")
			if err != nil {
				return err
			}
			done := make([]storage.Compacted, 0, len(modules))
			for _, module := range modules {
				one, err := storage.Compact(c.Context(), s.Config.Data.Dir, module)
				if datadir.IsDiskFull(err) {
					return exit.Errorf("free some space there, and repeat the command", "%v", err)
				}
				if err != nil {
					return ondemand.AdviseRestore(err, s.Config.Data.Dir, []string{module})
				}
				done = append(done, one)
			}
			if output == "json" {
				return terminal.PrintJSON(c, done)
			}
			t := terminal.NewTable("MODULE", "BEFORE", "AFTER")
			for _, one := range done {
				t.Row(one.Module, terminal.FormatBytes(one.Before), terminal.FormatBytes(one.After))
			}
			return t.Print(c.OutOrStdout())
		},
	}
	cmdutil.AddDataDirFlags(c)
	c.Flags().StringSliceVar(&only, "only", nil, "compact only these modules")
	output.AddFlag(c)
	return c
}

// storedIn returns the modules that have data in a data dir, or those of them that are asked for. verb is the command that asks.
func storedIn(ctx context.Context, dir string, only []string, verb string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, exit.Errorf("name the folder that has the data with --data-dir", "look for data: %v", err)
	}
	var stored []string
	for _, e := range entries {
		if module, ok := strings.CutSuffix(e.Name(), storage.FileOf("")); ok && storage.IsModule(module) && !isCopy(ctx, dir, module) {
			stored = append(stored, module)
		}
	}
	if err := refuseMoved(dir, only); err != nil {
		return nil, err
	}
	if len(stored) == 0 {
		return nil, exit.Errorf("name the folder that has the data with --data-dir", "no module has data in %s", dir)
	}
	for _, module := range only {
		if !slices.Contains(stored, module) {
			return nil, exit.Errorf(verb+" --only "+strings.Join(stored, ","), "module %q has no data in %s", module, dir)
		}
	}
	if len(only) > 0 {
		return only, nil
	}
	return stored, nil
}

// isCopy reports whether a file with a dash in its name, such as order-old.db, holds something other than a module of that name.
func isCopy(ctx context.Context, dir, name string) bool {
	if !strings.Contains(name, "-") {
		return false
	}
	err := storage.Peek(ctx, dir, name, func(context.Context, storage.DBTX) error { return nil })
	_, foreign := errors.AsType[*storage.ForeignError](err)
	return foreign
}
