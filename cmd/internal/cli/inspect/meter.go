package inspect

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
)

func newMeterCommand(e program.CommandEnvironment) *cobra.Command {
	var finder cmdutil.NodeFinder
	var output terminal.OutputFormat
	var apart []string
	var rtt time.Duration
	c := &cobra.Command{
		Use: "meter [METHOD PATH]", Short: "count each route's calls between modules, and forecast its time after a split",
		Long: "meter analyses the latest requests of each route, on all gateways of the cluster. It shows how many calls between modules they made, " +
			"how many of those were in a row, and which modules must be up. It reports calls in a loop and cycles between modules. It forecasts " +
			"each route's median time with the modules on separate nodes. Given a route, such as 'GET /orders/{id}', it shows its tree of calls.",
		Example: "  holon meter\n  holon meter --apart order --rtt 5ms\n  holon meter POST /orders",
		Args:    cmdutil.ArgsFromUsage, // A route in quotes is one argument.
		RunE: func(c *cobra.Command, args []string) error {
			route := strings.Join(args, " ")
			// Reject "--apart order user", a mistake for "--apart order,user". Otherwise "user" would be read as the route argument,
			// which can be a module's name if the module is an http.Handler.
			if len(apart) > 0 && len(args) > 0 && e.Program.HasModule(args[0]) {
				return exit.UsageError(c, fmt.Sprintf("%s is a module: join the modules of --apart with commas, or name a route with its method", args[0]))
			}
			n, err := finder.Find(c, e, true)
			if err != nil {
				return err
			}
			var m admin.RouteCallReport
			err = n.Get(c.Context(), "/meter?"+url.Values{"apart": apart, "rtt": {rtt.String()}, "route": {route}}.Encode(), &m)
			refusal, refused := errors.AsType[*admin.ResponseError](err)
			switch {
			case refused && refusal.Code == admin.CodeBadForecast:
				return exit.UsageError(c, err.Error())
			case err != nil:
				return err
			case output == "json":
				err = terminal.PrintJSON(c, m)
			default:
				err = writeRouteCallReport(c.OutOrStdout(), m, route != "")
			}
			if err == nil && len(m.Routes) == 0 && len(m.Missing) > 0 {
				return exit.Errorf("holon members lists the nodes, their state and their release", "there is nothing to show, because the gateways above did not report")
			}
			return err
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	c.Flags().StringArrayVar(&apart, "apart", nil, program.ApartFlagHelp)
	c.Flags().DurationVar(&rtt, "rtt", admin.DefaultRTT, "round-trip time between nodes in the forecast")
	return c
}

// writeRouteCallReport prints the output of `holon meter`: a table of routes, then calls made in a loop, then cycles between modules. If
// showCallTrees is set, it also prints each route's call tree.
func writeRouteCallReport(w io.Writer, m admin.RouteCallReport, showCallTrees bool) error {
	for _, g := range m.Missing {
		cmdutil.WriteMissingNodes(w, []cmdutil.MissingNode{{Node: g.Node, Reason: g.Reason}})
	}
	if len(m.Routes) == 0 {
		if len(m.Missing) == 0 {
			fmt.Fprintln(w, "no route has had a request since the gateway started; send some, for example with your tests, and run meter again")
		}
		return nil
	}
	t := terminal.NewTable("ROUTE", "REQUESTS", "CALLS", "IN A ROW", "NOW", "FORECAST", "NEEDS")
	for _, r := range m.Routes {
		requests := strconv.FormatUint(r.Requests, 10) + cmdutil.TextIf(r.Failing, " failed")
		t.Row(r.Route, requests, formatMedianAndMax(r.Calls), formatMedianAndMax(r.SequentialCalls), cmdutil.FormatShortDuration(r.Took), cmdutil.FormatShortDuration(r.Forecast), formatRequiredModules(r.Needs))
	}
	if err := t.Print(w); err != nil {
		return err
	}
	var nodes []string
	for _, modules := range m.Placement {
		nodes = append(nodes, strings.Join(modules, ","))
	}
	fmt.Fprintf(w, "\nforecast for %s, with a round trip of %s between nodes\n", strings.Join(nodes, " | "), m.RTT)
	for _, r := range m.Routes {
		if len(r.UnreportedModules) > 0 {
			fmt.Fprintf(w, "!! %s may make more calls: %s did not report its own\n", r.Route, strings.Join(r.UnreportedModules, ", "))
		}
		if showCallTrees {
			if err := writeCallTree(w, r); err != nil {
				return err
			}
		}
	}
	for _, l := range m.Loops {
		fmt.Fprintf(w, "\nloop: %s\n  %s\n", l.Text, l.Advice)
	}
	for _, c := range m.Cycles {
		fmt.Fprintf(w, "\ncycle: %s\n  %s\n", c.Text, c.Advice)
	}
	return nil
}

func formatMedianAndMax(n admin.CallsPerRequest) string {
	if n.Max > n.Median {
		return fmt.Sprintf("%d (max %d)", n.Median, n.Max)
	}
	return strconv.Itoa(n.Median)
}

// formatRequiredModules lists the modules that a route depends on. Modules that every request needs come first.
func formatRequiredModules(needs []admin.RouteDependency) string {
	var always, others []string
	for _, n := range needs {
		if n.When == admin.NeedAlways {
			always = append(always, n.Module)
		} else {
			others = append(others, n.Module+" ("+n.When+")")
		}
	}
	return cmdutil.OrDash(strings.Join(slices.Concat(always, others), ", "))
}

// writeCallTree prints one request's calls between modules on a timeline. Of the route's recent requests, it shows the one with the
// most calls.
func writeCallTree(w io.Writer, r admin.RouteCallSummary) error {
	if len(r.Tree) == 0 {
		_, err := fmt.Fprintf(w, "\n%s made no calls\n", r.Route)
		return err
	}
	fmt.Fprintf(w, "\n%s, the request with the most calls:\n", r.Route)
	last := slices.MaxFunc(r.Tree, func(a, b admin.CallTreeRow) int { return cmp.Compare(a.Start+a.Took, b.Start+b.Took) })
	total := float64(max(last.Start+last.Took, 1))
	t := terminal.NewTable("CALL", "CALLER", "TOOK", "ANSWER", "NOW", "FORECAST", "WHEN", "")
	place := map[bool]string{false: "local", true: "remote"}
	for _, c := range r.Tree {
		name := strings.Repeat("  ", c.Level) + c.Method
		if c.Times > 1 {
			name += fmt.Sprintf(" ×%d", c.Times)
		}
		if c.Parallel {
			name += " (parallel)"
		}
		when := timelineBar(float64(c.Start)/total, float64(c.Start+c.Took)/total, callTreeWidth)
		t.Row(name, c.Caller, cmdutil.FormatShortDuration(c.Took), c.Code, place[c.Remote], place[c.RemoteInForecast], when, c.Site)
	}
	return t.Print(w)
}

// callTreeWidth is the width of the time line beside a tree of calls, in characters.
const callTreeWidth = 40
