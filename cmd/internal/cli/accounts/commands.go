package accounts

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "Accounts", in the order of the help.
func Commands(e program.CommandEnvironment) []*cobra.Command {
	return []*cobra.Command{
		cmdutil.RequireModules(e, cmdutil.WithVerbatimOutput(e, newUserCommand(e)), "user"),
		cmdutil.RequireModules(e, cmdutil.WithVerbatimOutput(e, newAPIKeyCommand(e)), "user"),
		cmdutil.WithVerbatimOutput(e, newOrgCommand(e)),
	}
}
