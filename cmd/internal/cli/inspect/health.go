package inspect

import (
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
)

func newHealthCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	c := &cobra.Command{
		Use: "health", Short: "check that a node is ready, for scripts: the exit code is 0 if it is", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var r admin.ReadinessReply
			n, err := finder.Get(c, e, "/readyz", &r)
			if err != nil {
				return err
			}
			if r.Status != "ready" {
				text := fmt.Sprintf("node %s is %s", n.Name, r.Status)
				for _, module := range slices.Sorted(maps.Keys(r.Faults)) {
					text += fmt.Sprintf("\n  %s: %s", module, r.Faults[module])
				}
				return exit.Errorf("", "%s", text)
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "node %s is ready\n", n.Name)
			return err
		},
	}
	finder.AddFlags(c)
	return c
}
