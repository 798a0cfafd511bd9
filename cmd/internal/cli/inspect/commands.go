package inspect

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "See what runs", in the order of the help.
func Commands(e program.CommandEnvironment) []*cobra.Command {
	return []*cobra.Command{
		newDescribeCommand(e), newTopCommand(e), newConsoleCommand(e), newMembersCommand(e), newServicesCommand(e),
		cmdutil.RequireModules(e, newRegistryCommand(e), "registry"),
		newHealthCommand(e),
		cmdutil.RequireModules(e, newWhyNotReadyCommand(e), "registry"),
		cmdutil.RequireModules(e, newExplainCommand(e), "gateway"),
		cmdutil.RequireModules(e, newRequestsCommand(e), "gateway"),
		cmdutil.RequireModules(e, newMeterCommand(e), "gateway"),
	}
}
