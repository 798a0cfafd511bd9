package start

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "Start here", in the order of the help.
func Commands(e program.CommandEnvironment) []*cobra.Command {
	return []*cobra.Command{
		newRunCommand(e), newDevCommand(e), newScaffoldCommand(e), newGetCommand(),
		cmdutil.RequireModules(e, newDemoCommand(e), "gateway", "order", "user"), newChildNodeCommand(e),
	}
}
