package operate

import (
	"fmt"
	"net/url"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

func newRestartCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "restart MODULE [NODE]", Short: "stop one module and start it again while its node runs",
		Long: "restart stops a module and starts it again, while its node keeps running. It closes the module's data, and runs its constructors " +
			"and hooks again. It loads no new code or settings. Meanwhile, calls to the module wait up to 4 s or go to another node.\n\n" +
			"NODE can be any node of the cluster, also on another machine. Without NODE, restart acts on the only node that runs in the data " +
			"dir.",
		Example: "  holon restart order\n  holon restart order vm-order",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			name, path := "", "/restart"
			n, err := chooseNodeToContact(c, e, &finder, args[1:], &name)
			if err != nil {
				return err
			}
			if name != "" {
				path = "/nodes/" + url.PathEscape(name) + path
			}
			var r admin.RestartReply
			if err := n.PostWithTimeout(c.Context(), admin.RestartTimeout, path, admin.RestartRequest{Module: args[0]}, &r); err != nil {
				return err
			}
			if output == "json" {
				err = terminal.PrintJSON(c, r)
			} else {
				took := time.Duration(r.TookMS * float64(time.Millisecond)).Round(time.Millisecond)
				_, err = fmt.Fprintf(c.OutOrStdout(), "module %s restarted on node %s in %s\n", r.Module, r.Node, took)
			}
			if err == nil && r.StopError != "" {
				return exit.Errorf("if its earlier run may still do harm, restart the node", "%s", r.StopError)
			}
			return err
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}
