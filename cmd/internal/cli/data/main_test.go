package data

import (
	"context"
	"fmt"
	"testing"

	"github.com/spf13/cobra"

	"holon/cluster/runtime/clustertest"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/program/programtest"
	"holon/cmd/internal/terminal/exit"
)

func TestMain(m *testing.M) { clustertest.VerifyTestMain(m) }

// testProgram is the program that the tests run.
var testProgram = programtest.BuiltInProgram()

// runCommand runs backup or restore as the program would, and returns the exit code.
func runCommand(ctx context.Context, args []string, e program.CommandEnvironment) int {
	root := &cobra.Command{Use: e.Program.Name, SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(newBackupCommand(e), newRestoreCommand(e))
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error { return exit.UsageError(c, err.Error()) })
	root.SetArgs(args)
	root.SetOut(e.Out)
	root.SetErr(e.Err)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return exit.OK
	}
	message, code := cmdutil.ExplainError(e.Program, err)
	fmt.Fprintln(e.Err, message)
	return code
}
