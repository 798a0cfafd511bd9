package tools

import (
	"fmt"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
)

func newOpenAPICommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{
		Use: "openapi", Short: "print the OpenAPI 3.1 document of the public API", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			api, err := node.InspectAPI(s)
			if err != nil {
				return err
			}
			if api == nil {
				return exit.Errorf("holon openapi --modules all", "the modules %v have no public API: the gateway is not among them", s.Placed)
			}
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s\n", api.Document())
			return err
		},
	}
	cmdutil.AddSettingFlags(c, "modules")
	return c
}
