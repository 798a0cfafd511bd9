package inspect

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "See what runs", in the order of the help.
func Commands(e program.Environment) []*cobra.Command {
	return []*cobra.Command{
		NewDescribe(e), NewTop(e), NewConsole(e), NewMembers(e), NewServices(e),
		cmdutil.RequireModules(e, NewRegistry(e), "registry"),
		NewHealth(e),
		cmdutil.RequireModules(e, NewWhyNotReady(e), "registry"),
		cmdutil.RequireModules(e, NewExplain(e), "gateway"),
		cmdutil.RequireModules(e, NewRequests(e), "gateway"),
		cmdutil.RequireModules(e, NewMeter(e), "gateway"),
	}
}
