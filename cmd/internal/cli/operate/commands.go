package operate

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "Operate", in the order of the help.
func Commands(e program.CommandEnvironment) []*cobra.Command {
	return []*cobra.Command{
		newDrainCommand(e), newUndrainCommand(e), newRestartCommand(e), newMoveCommand(e), newCanaryCommand(e),
		cmdutil.RequireModules(e, newRoutesCommand(e), "gateway"),
		newLogLevelCommand(e), newConfigCommand(e), newClusterCommand(e), newTokenCommand(e), newTenantsCommand(e),
	}
}
