package inspect

import (
	"fmt"
	"net"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
)

func newConsoleCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{Modules: []string{"gateway"}} // Prefer a gateway, because it keeps the recent requests.
	var readOnly bool
	c := &cobra.Command{
		Use: "console", Short: "open the web console, to see and operate the cluster in a browser",
		Long: "console opens a web page that shows nodes, modules, requests and events live, and can do what the commands do. If there is no browser, " +
			"it prints the address. The address signs in one browser, and expires after a minute. That browser may then make changes for 12 hours, " +
			"or until the node stops. With --look, the page is read-only.",
		Example: "  holon console\n  holon console --look",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			n, err := finder.Find(c, e, true)
			if err != nil {
				return err
			}
			address, err := cmdutil.ConsoleURL(c, n, readOnly)
			if err != nil {
				return err
			}
			validity := cmdutil.TextIf(!readOnly, "   (good once, for one minute)")
			if cmdutil.OpenBrowser(c.Context(), e.Env, address) {
				_, err := fmt.Fprintf(c.OutOrStdout(), "the console of node %s opens in the browser; if it does not:\n  %s%s\n", n.Name, address, validity)
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "%s%s\n", address, validity)
			if program.Getenv(e.Env, "SSH_CONNECTION") != "" {
				_, port, _ := net.SplitHostPort(n.AdminAddr) // ConsoleURL has already rejected a Unix socket.
				fmt.Fprintf(c.OutOrStdout(), "  → from your own machine, first: ssh -L %s:%s HOST\n", port, n.AdminAddr)
			}
			return nil
		},
	}
	finder.AddFlags(c)
	c.Flags().BoolVar(&readOnly, "look", false, "open the console read-only")
	return c
}
