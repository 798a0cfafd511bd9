package start

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
)

func newRunCommand(e program.CommandEnvironment) *cobra.Command {
	var newStores []string
	var token, devConsole string
	c := &cobra.Command{
		Use:   "run",
		Short: "run a node with all modules, or with those of --modules",
		Long: "run starts a node, and runs it until Ctrl-C or SIGTERM. The flags set the settings of the node. The settings of modules come from the " +
			"configuration file or the environment, such as HOLON_USER_TOKEN_TTL for user.token_ttl.\n\n" +
			"To list all settings: holon config reference",
		Example: "  holon run                          all modules in one process\n" +
			"  holon run -m gateway,registry      only these modules\n" +
			"  holon run -m none --join HOST      an empty node, as a target for holon move",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			if s.NewStores, err = validateNewStoreFlag(c, s, newStores); err != nil {
				return err
			}
			if s.JoinToken = token; token == "" {
				if s.JoinToken, err = s.JoinTokenFromEnv(); err != nil {
					return err
				}
			}
			if err := settings.ValidateBrokerCredentials(s); err != nil {
				return err
			}
			s.DevConsoleDir, s.NetworkFaults = devConsole, e.NetworkFaults
			return node.RunNode(c.Context(), s, e)
		},
	}
	cmdutil.AddAllSettingFlags(c)
	// --new-store lets a module start without its old data. It is a flag and not a setting, because it is needed for one start only.
	// After that, the data dir records the module's new database.
	c.Flags().StringSliceVar(&newStores, "new-store", nil,
		"let these modules start although their old data is missing here, with the current data or none, or let them take over another program's schema (only as a flag)")
	c.Flags().StringVar(&token, "token", "",
		"join token for the first start in this data dir (holon token create prints it; "+settings.TokenVariable+" or "+settings.TokenVariable+"_FILE hides it from other users)")
	c.Flags().StringVar(&devConsole, "dev-console", "", "folder with the files of the console, to work on them without building")
	_ = c.Flags().MarkHidden("dev-console") // This cannot fail: the flag exists.
	return c
}

// validateNewStoreFlag checks that this node runs every module named in --new-store, and returns the names. A module counts if it is
// configured for this node, or has been moved to it.
func validateNewStoreFlag(c *cobra.Command, s *settings.Settings, names []string) ([]string, error) {
	if len(names) == 0 {
		return nil, nil
	}
	records, err := moves.Read(s.Config.Data.Dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !slices.Contains(s.Placed, name) && !records.HasMovedIn(name) {
			return nil, exit.UsageError(c, fmt.Sprintf("--new-store %s: this node runs %s", name, cmp.Or(strings.Join(s.Placed, ", "), "no module")))
		}
	}
	return names, nil
}
