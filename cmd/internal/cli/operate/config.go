package operate

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/goccy/go-yaml"
	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
)

func newConfigCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{Use: "config", Short: "show and check the configuration"},
		cmdutil.WithVerbatimOutput(e, newConfigShowCommand(e)), newConfigValidateCommand(e), newConfigReferenceCommand(e.Program),
		newConfigExportCommand(e.Program))
}

// settingJSON is one setting in the output of `holon config show -o json`.
type settingJSON struct {
	Key string `json:"key"`
	// Value has the same type as in the configuration file, such as true, 10, "10s" or a list.
	Value  any    `json:"value"`
	Source string `json:"source"`
}

func newConfigShowCommand(e program.CommandEnvironment) *cobra.Command {
	var source bool
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "show", Short: "print all settings with their values", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			s, loadErr := settings.Load(c, e)
			if s == nil {
				return loadErr
			}
			if loadErr == nil {
				reportNodeAddress(c, s)
				cmdutil.SettingsWithMovedModules(c, s)
			}
			// Print the settings even if some are invalid: the operator needs them to find the mistake.
			if output == "json" {
				return errors.Join(printSettingsJSON(c, s), loadErr)
			}
			t := tabwriter.NewWriter(c.OutOrStdout(), 0, 0, 2, ' ', 0)
			for _, entry := range s.Entries() {
				fmt.Fprintf(t, "%s\t%s%s\n", entry.Key, entry.Value, cmdutil.TextIf(source, "\t"+entry.Source))
			}
			return errors.Join(t.Flush(), loadErr)
		},
	}
	cmdutil.AddAllSettingFlags(c)
	output.AddFlag(c)
	c.Flags().BoolVar(&source, "source", false, "also print where each value comes from")
	return c
}

// reportNodeAddress finds the IP address that a node would use on this machine, and stores it in s. It prints the address and why it
// was chosen. Finding none is only a warning, because the settings may be for another machine.
func reportNodeAddress(c *cobra.Command, s *settings.Settings) {
	switch err := s.ChooseNodeAddress(c.Context()); {
	case err != nil:
		fmt.Fprintln(c.ErrOrStderr(), c.Root().Name()+": warning:", err)
	case s.ChosenAddress.Addr.IsValid():
		fmt.Fprintf(c.ErrOrStderr(), "%s: the node's address here is %s (%s)\n", c.Root().Name(), s.ChosenAddress.Addr, s.ChosenAddress.Reason)
	}
}

func printSettingsJSON(c *cobra.Command, s *settings.Settings) error {
	list := []settingJSON{}
	for _, entry := range s.Entries() {
		out := settingJSON{Key: entry.Key, Source: entry.Source}
		if strings.HasPrefix(entry.Value, "***") { // a masked secret, which YAML would parse as an alias
			out.Value = entry.Value
		} else if err := yaml.Unmarshal([]byte(entry.Value), &out.Value); err != nil {
			return fmt.Errorf("cannot show %s: %w", entry.Key, err)
		}
		list = append(list, out)
	}
	return terminal.PrintJSON(c, list)
}

func newConfigValidateCommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{
		Use: "validate", Short: "check the configuration without starting anything", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			if s.JoinToken, err = s.JoinTokenFromEnv(); err != nil {
				return err
			}
			s = cmdutil.SettingsWithMovedModules(c, s)
			if err := node.Validate(c.Context(), s); err != nil {
				return err
			}
			if err := settings.ValidateBrokerCredentials(s); err != nil {
				return err
			}
			for _, w := range s.Warnings {
				fmt.Fprintln(c.ErrOrStderr(), c.Root().Name()+": warning:", w)
			}
			result := "no configuration file found; the defaults are valid"
			if s.File != "" {
				result = s.File + " is valid"
			}
			_, err = fmt.Fprintln(c.OutOrStdout(), result)
			return err
		},
	}
	cmdutil.AddAllSettingFlags(c)
	return c
}

func newConfigExportCommand(p program.Program) *cobra.Command {
	var omitted, kept []string
	c := &cobra.Command{
		Use: "export FROM TO", Short: "copy a configuration file for an image, without secrets and this machine's settings", Args: cmdutil.ArgsFromUsage,
		Long: "export is a step of the Dockerfile that new deploy writes. It fails if the file has gained a setting that would not work in a " +
			"container as it is, such as a secret, a path or a local address.",
		RunE: func(command *cobra.Command, args []string) error {
			s, err := settings.LoadFrom(p, loader.Sources{File: args[0]})
			if s == nil { // validation may fail, because the build has no secrets
				return err
			}
			text, err := s.FileWithout(omitted...)
			if err != nil {
				return err
			}
			changes, err := settings.ContainerChanges(s.Loaded, loader.FromFile)
			if err != nil {
				return err
			}
			for _, c := range changes {
				mayBeKept := !c.IsOmitted || c.LocalFile != ""
				isKept := mayBeKept && slices.Contains(kept, c.Key)
				switch {
				case isKept || slices.Contains(omitted, c.Key):
				case c.IsOnlyWarning:
					fmt.Fprintf(command.ErrOrStderr(), "!! %s (%s) %s\n", c.Key, s.Origin(c.Key), c.Explanation)
				default:
					return exit.Errorf("run new deploy again with --force, and read what it says about this setting",
						"the deploy files were written without the setting %s (%s), which %s", c.Key, s.Origin(c.Key), c.Explanation)
				}
			}
			return os.WriteFile(args[1], text, 0o644) //nolint:gosec // it has no secrets, and the container's user must read it
		},
	}
	c.Flags().StringSliceVar(&omitted, "omit", nil, "settings to leave out")
	c.Flags().StringSliceVar(&kept, "keep", nil, "settings to copy although they have a path or a local address")
	return c
}

func newConfigReferenceCommand(p program.Program) *cobra.Command {
	return &cobra.Command{
		Use: "reference", Short: "print a commented configuration file with all settings and defaults", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			text, err := settings.DocumentedConfigFile(p)
			if err != nil {
				return err
			}
			_, err = fmt.Fprint(c.OutOrStdout(), text)
			return err
		},
	}
}
