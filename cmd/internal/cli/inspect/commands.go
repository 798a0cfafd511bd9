package inspect

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "See what runs", in the order of the help.
func Commands(e program.Environment) []*cobra.Command {
	return []*cobra.Command{
		newDescribe(e), newTop(e), newConsole(e), newMembers(e), newServices(e),
		cmdutil.RequireModules(e, newRegistry(e), "registry"),
		newHealth(e),
		cmdutil.RequireModules(e, newWhyNotReady(e), "registry"),
		cmdutil.RequireModules(e, newExplain(e), "gateway"),
		cmdutil.RequireModules(e, newRequests(e), "gateway"),
		cmdutil.RequireModules(e, newMeter(e), "gateway"),
	}
}
