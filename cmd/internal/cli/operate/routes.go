package operate

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/gateway/runtime/edge"
	"holon/modules/gateway/runtime/gatewaystatus"
)

func newRoutesCommand(e program.CommandEnvironment) *cobra.Command {
	return cmdutil.CommandGroup(&cobra.Command{Use: "routes", Short: "list, check and reload the gateway's routes to services and handlers"},
		newRoutesListCommand(e), newRoutesValidateCommand(e), newRoutesReloadCommand(e))
}

func newRoutesListCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{Modules: []string{"gateway"}}
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "ls", Short: "list the routes of a running gateway, and the state of their instances",
		Long: "ls lists a running gateway's routes to services and to handler modules, and the state of each service instance.\n\n" +
			"BREAKER is the instance's circuit breaker. It is closed while the instance gets requests, open during a pause after failures, " +
			"and half-open while single requests test the instance.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var l admin.RouteList
			n, err := finder.Get(c, e, "/routes", &l)
			if err != nil {
				return err
			}
			if output == "json" {
				return terminal.PrintJSON(c, l)
			}
			defer cmdutil.WriteFailingVersions(c.OutOrStdout(), n.Name, l.Pulled)
			return writeRoutes(l, c.OutOrStdout(), time.Now())
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

func newRoutesValidateCommand(e program.CommandEnvironment) *cobra.Command {
	c := &cobra.Command{
		Use: "validate", Short: "check the configured routes and the modules' routes; change nothing",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			if err := node.Validate(c.Context(), s.WithAllModules()); err != nil {
				return &exit.Error{Code: exit.Config, Text: err.Error(), Next: "holon routes validate, when that is fixed"}
			}
			gateway := s.Sections["gateway"].(*gatewayfx.Settings)
			printRouteWarnings(c, gateway.Warnings())
			n := len(gateway.Routes)
			_, err = fmt.Fprintf(c.OutOrStdout(), "%s valid: holon routes reload applies them to a running gateway\n", terminal.Plural(n, "route is", "routes are"))
			return err
		},
	}
	cmdutil.AddSettingFlags(c)
	return c
}

func newRoutesReloadCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{Modules: []string{"gateway"}}
	var output terminal.OutputFormat
	c := &cobra.Command{
		Use: "reload", Short: "apply changed routes and rate limits to a running gateway",
		Long: "reload makes a running gateway read its configuration again, and apply the routes and rate limits. If any of them is invalid, " +
			"nothing changes. Requests in progress are not affected.\n\n" +
			"The gateway reads the same sources as at its start. It also retries failed orders of TLS certificates at once. SIGHUP does the " +
			"same as reload.",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) error {
			var d edge.Diff
			if err := finder.Post(c, e, "/routes/reload", nil, &d); err != nil {
				return err
			}
			printRouteWarnings(c, d.Warnings)
			if output == "json" {
				return terminal.PrintJSON(c, d)
			}
			return writeRouteDiff(c.OutOrStdout(), d)
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	return c
}

func printRouteWarnings(c *cobra.Command, warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(c.ErrOrStderr(), c.Root().Name()+": warning:", terminal.Printable(w))
	}
}

// writeRouteDiff prints each added (+), removed (-) and changed (~) route, and then the totals.
func writeRouteDiff(w io.Writer, d edge.Diff) error {
	for i, names := range [][]string{d.Added, d.Removed, d.Changed} {
		for _, name := range names {
			fmt.Fprintf(w, "%c %s\n", "+-~"[i], name)
		}
	}
	_, err := fmt.Fprintf(w, "%d added, %d removed, %d changed, %d unchanged\n", len(d.Added), len(d.Removed), len(d.Changed), d.Same)
	return err
}

// writeRoutes prints a table of the gateway's routes, with one row for each backend of a route. A route that has no backends, or that
// leads to a module, gets one row.
func writeRoutes(l admin.RouteList, w io.Writer, now time.Time) error {
	if len(l.Items) == 0 {
		_, err := fmt.Fprintln(w, "no routes to services; define them in gateway.routes of the configuration")
		return err
	}
	t := terminal.NewTable("ROUTE", "METHODS", "HOSTS", "PATH", "WHO MAY", "GOES TO", "BREAKER", "FAILURES", "IN FLIGHT", "RETRIED")
	for _, r := range l.Items {
		methods, hosts := cmp.Or(strings.Join(r.Methods, ","), "all"), cmp.Or(strings.Join(r.Hosts, ","), "all")
		if r.GRPC {
			methods = "gRPC"
		}
		if r.Module != "" {
			t.Row(r.Name, methods, hosts, r.Path, r.Auth, "module "+r.Module, terminal.Dash, terminal.Dash, terminal.Dash, terminal.Dash)
			continue
		}
		access := r.Auth
		if len(r.Roles)+len(r.Scopes) > 0 {
			access = strings.Join(slices.Concat(r.Roles, r.Scopes), ",")
		}
		access = r.Tenant.AddTo(access)
		if len(r.Instances) == 0 {
			t.Row(r.Name, methods, hosts, r.Path, access, strings.TrimSpace("nobody: "+r.Why), terminal.Dash, terminal.Dash, terminal.Dash, fmt.Sprint(r.Retried))
		}
		for i, in := range r.Instances {
			row := []string{r.Name, methods, hosts, r.Path, access}
			if i > 0 {
				row = []string{"", "", "", "", ""}
			}
			t.Row(append(row, strings.TrimSpace(in.Address+" "+in.Version), formatInstanceState(r, in, now), fmt.Sprint(in.Failures), fmt.Sprint(in.InFlight), fmt.Sprint(r.Retried))...)
		}
	}
	return t.Print(w)
}

// formatInstanceState returns the state of an instance's circuit breaker, and any other reason why the gateway avoids the instance.
func formatInstanceState(r gatewaystatus.RouteState, in gatewaystatus.Instance, now time.Time) string {
	text := cmdutil.FormatBreakerState(in.Breaker, in.Until, now)
	switch {
	case in.Pulled:
		text += ", version pulled"
	case in.Away:
		text += ", cannot be reached"
	case in.Last && r.Handler:
		text += ", fails its checks or drains"
	case in.Last:
		text += ", fails its checks"
	}
	return text
}
