package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
)

// starting returns a function that says how to start a module which no node runs, with real addresses where a node tells them.
func (t *targeting) starting(c *cobra.Command, e program.Environment) func(module string) string {
	return func(module string) string {
		var l admin.MemberList
		all, err := t.findAll(c, e, true)
		if err == nil {
			_ = all.nodes[0].Look(c.Context(), "/members", &l) // without it the advice has no address
		}
		return runIt(c, l, module, all.dataDir)
	}
}

// runIt is the command that starts a module which no node runs, with the addresses of the cluster that l shows.
func runIt(c *cobra.Command, l admin.MemberList, module, dataDir string) string {
	switch start := admin.StartOf(l, c.Root().Name(), module, dataDir, !c.Flags().Changed("data-dir")); {
	case start.Home != "":
		return fmt.Sprintf("start node %s again, which has its data: %s", start.Home, start.Command)
	case start.Elsewhere:
		return start.Command + "   (prints what to type on the machine that is to run it)"
	default:
		return "run it: " + start.Command
	}
}
