package data

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "Events and data", in the order of the help.
func Commands(e program.CommandEnvironment) []*cobra.Command {
	return []*cobra.Command{
		cmdutil.WithVerbatimOutput(e, newEventsCommand(e)), newSchedulesCommand(e), newFlowsCommand(e), newBackupCommand(e),
		newRestoreCommand(e), newCompactCommand(e), newDBCommand(e), newCheckCommand(e),
	}
}
