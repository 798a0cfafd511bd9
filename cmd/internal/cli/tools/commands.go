package tools

import (
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

// Commands returns the commands under the heading "Other tools", in the order of the help. newRoot builds the tree of all built-in
// commands, which `holon mcp` offers to coding agents.
func Commands(e program.Environment, newRoot func(program.Environment) *cobra.Command) []*cobra.Command {
	return []*cobra.Command{
		cmdutil.RequireModules(e, newChaos(e), "gateway"),
		cmdutil.RequireModules(e, cmdutil.Verbatim(e, newOpenAPI(e)), "gateway"),
		newMCP(e, newRoot), newMan(e.Program.Name), newVersion(e.Program),
	}
}
