package cli

import (
	"fmt"
	"net/url"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

func newConsole(e program.Environment) *cobra.Command {
	at := targeting{running: []string{"gateway"}} // it remembers requests
	var look bool
	c := &cobra.Command{
		Use: "console", Short: "open the console of a running node in the browser",
		Long: "console opens a page that shows nodes, modules, requests and events as they are now, and can do what the commands do. Where\n" +
			"there is no browser, it prints the address. The address lets in one browser, within a minute; the page may then change things for\n" +
			"12 hours, or until the node stops. With --look the page only shows.",
		Example: "  holon console\n  holon console --look",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			n, err := at.find(c, e, true)
			if err != nil {
				return err
			}
			address, err := consoleAddress(c, n, look)
			if err != nil {
				return err
			}
			good := "   (good once, for one minute)"
			if look {
				good = ""
			}
			if b := browserOf(e.Env); b != "" && open(c.Context(), b, address) == nil {
				_, err := fmt.Fprintf(c.OutOrStdout(), "the console of node %s opens in the browser; if it does not:\n  %s%s\n", n.Name, address, good)
				return err
			}
			fmt.Fprintf(c.OutOrStdout(), "%s%s\n", address, good)
			if program.Lookup(e.Env, "SSH_CONNECTION") != "" {
				fmt.Fprintf(c.OutOrStdout(), "  → from your own machine, first: ssh -L %s:%s HOST\n", portOf(n.Admin), n.Admin)
			}
			return nil
		},
	}
	at.addTo(c)
	c.Flags().BoolVar(&look, "look", false, "open it without the right to change anything")
	return c
}

// consoleAddress is where a browser finds the console of a node. Unless it is only to look, the address has a code that is good once.
func consoleAddress(c *cobra.Command, n admin.Target, look bool) (string, error) {
	if terminal.IsPath(n.Admin) {
		return "", exit.Errorf("start the node with a port for it: --admin-addr 127.0.0.1:7948", "the admin port of node %s is a Unix socket, which browsers cannot open", n.Name)
	}
	page := terminal.Link("http", n.Admin) + admin.ConsolePath
	if look {
		return page, nil
	}
	if n.Token == "" {
		return "", exit.Errorf("name its data dir with --data-dir, or only look: holon console --look --admin "+n.Admin,
			"the token of node %s is not in this data dir", n.Name)
	}
	var code admin.ConsoleCode
	if err := n.Change(c.Context(), "/console/code", admin.ConsoleCodeRequest{User: admin.UserName()}, &code); err != nil {
		return "", err
	}
	return page + "#" + url.Values{"code": {code.Code}}.Encode(), nil
}
