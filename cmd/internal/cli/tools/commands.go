package tools

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "Other tools", in the order of the help. newRoot builds the tree of all built-in
// commands, which `holon mcp` offers to coding agents.
func Commands(e program.CommandEnvironment, newRoot func(program.CommandEnvironment) *cobra.Command) []*cobra.Command {
	return []*cobra.Command{
		cmdutil.RequireModules(e, newChaosCommand(e), "gateway"),
		cmdutil.RequireModules(e, cmdutil.WithVerbatimOutput(e, newOpenAPICommand(e)), "gateway"),
		newMCPCommand(e, newRoot), newManPagesCommand(e.Program.Name), newVersionCommand(e.Program),
	}
}
