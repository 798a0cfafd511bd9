package operate

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "Operate", in the order of the help.
func Commands(e program.Environment) []*cobra.Command {
	return []*cobra.Command{
		NewDrain(e), NewUndrain(e), NewRestart(e), NewMove(e), NewCanary(e),
		cmdutil.RequireModules(e, NewRoutes(e), "gateway"),
		NewLogLevel(e), NewConfig(e), NewCluster(e), NewToken(e),
	}
}
