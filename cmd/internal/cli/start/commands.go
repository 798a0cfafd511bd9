package start

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "Start here", in the order of the help.
func Commands(e program.CommandEnvironment) []*cobra.Command {
	demo := newDemoCommand(e)
	if !e.Program.HasExampleShop() {
		cmdutil.Disable(demo, "needs the example shop that comes with holon, and this program has its own module order")
	}
	return []*cobra.Command{
		newRunCommand(e), newDevCommand(e), newScaffoldCommand(e), newGetCommand(),
		cmdutil.RequireModules(e, demo, "gateway", "order", "user"), newChildNodeCommand(e),
	}
}
