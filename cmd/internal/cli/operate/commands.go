package operate

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "Operate", in the order of the help.
func Commands(e program.Environment) []*cobra.Command {
	return []*cobra.Command{
		newDrain(e), newUndrain(e), newRestart(e), newMove(e), newCanary(e),
		cmdutil.RequireModules(e, newRoutes(e), "gateway"),
		newLogLevel(e), newConfig(e), newCluster(e), newToken(e),
	}
}
