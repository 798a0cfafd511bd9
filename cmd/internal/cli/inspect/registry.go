package inspect

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/registry"
	"holon/modules/registry/runtime/registryadmin"
)

func newRegistryCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{Use: "registry", Short: "list the instances in the service registry, including external services"},
		newRegistryListCommand(e), newRegistryReleaseCommand(e))
}

func newRegistryListCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "ls", Short: "list all instances of modules and registered services, with their health", Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var l admin.ServiceCatalogue
			if _, err := finder.Get(c, e, "/catalogue", &l); err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, l.Services)
			}
			return writeInstances(c.OutOrStdout(), l.Services)
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

func writeInstances(w io.Writer, services []registry.Listing) error {
	t := terminal.NewTable("SERVICE", "KIND", "INSTANCE", "VERSION", "ADDRESS", "STATE", "HEALTH", "TAGS")
	for _, s := range services {
		for _, i := range s.Instances {
			health := i.Health.Status
			if i.Health.Reason != "" && health == registry.Failing {
				health += ": " + i.Health.Reason
			}
			t.Row(s.Name, i.Kind, cmp.Or(i.Node, i.ID), cmdutil.OrDash(i.Version), cmdutil.OrDash(i.Address), i.State, health, cmdutil.OrDash(strings.Join(i.Tags, ",")))
		}
	}
	return t.Print(w)
}

func newRegistryReleaseCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{Modules: []string{"registry"}}
	c := &cobra.Command{
		Use: "release", Short: "remove overdue instances that the registry keeps because so many failed at once",
		Long: "If most instances miss their heartbeats at once, the cause is probably the network, so the registry keeps all of them. Use release if " +
			"the overdue instances are really gone. It removes them on all registry nodes.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var r registryadmin.Released
			if err := finder.Post(c, e, "/registry/release", nil, &r); err != nil {
				return err
			}
			for _, name := range slices.Sorted(maps.Keys(r.Ended)) {
				fmt.Fprintf(c.OutOrStdout(), "%s ended on node %s\n", terminal.Plural(r.Ended[name], "lease", "leases"), name)
			}
			if len(r.Unasked) == 0 {
				return nil
			}
			var texts []string
			for _, name := range slices.Sorted(maps.Keys(r.Unasked)) {
				texts = append(texts, name+": "+r.Unasked[name])
			}
			return exit.Errorf("repeat the command when they can be reached", "some registry nodes did not get the command\n  %s", strings.Join(texts, "\n  "))
		},
	}
	finder.AddFlags(c)
	return c
}
