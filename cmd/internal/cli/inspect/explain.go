package inspect

import (
	"cmp"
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
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/contract"
)

// routeExplanation is the output of `holon explain -o json`.
type routeExplanation struct {
	admin.ModuleRouteMatch
	// Candidates lists the nodes that could serve the request. It is nil if no node is running, or if the request matches no route of
	// a module.
	Candidates *admin.CandidateNodeList `json:"to,omitempty"`
	// ProxyRoute is set if the gateway would proxy the request, either by a route in its configuration or to a module that is a plain
	// http.Handler.
	ProxyRoute *proxyRoute `json:"outside,omitempty"`
}

func newExplainCommand(e program.CommandEnvironment) *cobra.Command {
	finder := cmdutil.NodeFinder{Modules: []string{"gateway"}}
	var output terminal.OutputFormat
	var host string
	c := &cobra.Command{
		Use: "explain METHOD PATH", Short: "show which route takes a request, which node would get it, and why",
		Long: "explain shows which route of the public API takes a request, and which module has the route. It also shows which nodes a running " +
			"gateway would choose first, last or never, and why. It does not send the request. It uses the routes of the running gateway. If no " +
			"node runs, it shows only the route, from the configuration.",
		Example: "  holon explain POST /orders\n  holon explain GET /orders/01a206c4-8c9c-70b2-9f2f-0d8a3d8f6b7e",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, args []string) error {
			method, path, err := parseMethodAndPath(args[0], args[1])
			if err != nil {
				return exit.UsageError(c, err.Error())
			}
			s, err := settings.Load(c, e)
			if err != nil {
				return err
			}
			configured, err := node.InspectGateway(s.WithAllModules())
			if err != nil {
				return err
			}
			x := routeExplanation{ModuleRouteMatch: admin.MatchModuleRoute(method, path, admin.RoutesWithDocs(configured.API))}
			found := configured.Routes.Find(method, host, path)
			running := matchGatewayRoute(c, e, &finder, method, host, path)
			// Use the running gateway's route only if no route in the configuration matches. The configuration may be newer, if the
			// gateway has not reloaded it yet.
			if running != nil && (found == nil || found.Own) {
				found = running
			}
			if found != nil {
				x = routeExplanation{ModuleRouteMatch: admin.ModuleRouteMatch{Method: method, Path: path, Module: found.Module}, ProxyRoute: &proxyRoute{RouteState: *found}}
				if err := fetchRouteState(c, e, &finder, s.Config.Data.Dir, x.ProxyRoute); err != nil {
					return err
				}
			}
			x.addModuleDetails(e.Program)
			if x.Route != nil {
				if x.Candidates, err = fetchNodesServingModule(c, e, &finder, s.Config.Data.Dir, x.Module); err != nil {
					return err
				}
			}
			if output == "json" {
				return terminal.PrintJSON(c, x)
			}
			return x.writeTo(c.OutOrStdout(), s.Config.Data.Dir, time.Now(), finder.ModuleStartAdviser(c, e))
		},
	}
	finder.AddFlags(c)
	output.AddFlag(c)
	c.Flags().StringVar(&host, "host", "", "host name of the request")
	return c
}

// parseMethodAndPath validates and normalizes the arguments of `holon explain`. The path may be a whole URL.
func parseMethodAndPath(method, path string) (string, string, error) {
	method = strings.ToUpper(method)
	if !slices.Contains(cmdutil.HTTPMethods, method) {
		return "", "", fmt.Errorf("unknown method %q: use %s", method, strings.Join(cmdutil.HTTPMethods, ", "))
	}
	u, err := url.Parse(path)
	if err != nil || !strings.HasPrefix(u.Path, "/") {
		return "", "", fmt.Errorf("%q is not a path: a path begins with /", path)
	}
	return method, u.EscapedPath(), nil
}

// fetchNodesServingModule returns the nodes that could serve a call to the module. It gets the list from a running gateway if there is one,
// and otherwise from the first running node. It returns nil if no node runs.
func fetchNodesServingModule(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, dataDir, module string) (*admin.CandidateNodeList, error) {
	nodes, err := finder.FindRunning(c, e, dataDir)
	if err != nil {
		return nil, err
	}
	var first *admin.CandidateNodeList
	for _, n := range nodes {
		list := new(admin.CandidateNodeList)
		if err := n.Get(c.Context(), "/candidates?"+url.Values{"module": {module}}.Encode(), list); err != nil || list.RunsGateway {
			return list, err
		}
		first = cmp.Or(first, list)
	}
	return first, nil
}

// writeTo prints the explanation as text. startAdvice returns advice on how to start a module.
func (x routeExplanation) writeTo(w io.Writer, dataDir string, now time.Time, startAdvice func(module string) string) error {
	if x.ProxyRoute != nil {
		return x.ProxyRoute.writeTo(w, x.Method+" "+terminal.Printable(x.Path), dataDir, now)
	}
	if x.Route == nil {
		fmt.Fprintf(w, "no route takes %s %s: %s\n", x.Method, terminal.Printable(x.Path), x.Refusal)
		for _, near := range x.SimilarRoutes {
			fmt.Fprintf(w, "  similar:  %s\n", near)
		}
		_, err := fmt.Fprintln(w, "  → all routes: holon describe, holon routes ls")
		return err
	}
	fmt.Fprintf(w, "%s %s is taken by %s %s of module %s\n", x.Method, terminal.Printable(x.Path), x.Route.Method, x.Route.Path, x.Module)
	t := terminal.NewTable()
	t.Row("  who may", formatAccess(*x.Route)+cmdutil.TextIf(x.Route.IdempotencyKey, ", Idempotency-Key"))
	if len(x.Calls) > 0 {
		t.Row("  may call", strings.Join(x.Calls, ", "))
	}
	if len(x.Needs) > 0 {
		t.Row("  needs", strings.Join(x.Needs, ", "))
	}
	if err := t.Print(w); err != nil {
		return err
	}
	if x.Candidates == nil {
		_, err := fmt.Fprintf(w, "\nno node runs in %s, so it is unknown which node would get the request\n", dataDir)
		return err
	}
	defer cmdutil.WriteFailingVersions(w, x.Candidates.Node, x.Candidates.Pulled)
	return writeNodesServingModule(*x.Candidates, w, now, startAdvice)
}

// writeNodesServingModule prints the nodes that could get a call of a module, and why each is chosen or not.
func writeNodesServingModule(l admin.CandidateNodeList, w io.Writer, now time.Time, startAdvice func(module string) string) error {
	by := "a gateway"
	if !l.RunsGateway {
		by = "not a gateway: name one with --node or --admin"
	}
	fmt.Fprintf(w, "\nnodes for calls of %s v%d, as node %s (%s) sees it\n", l.Module, l.Major, l.Node, by)
	if len(l.Candidates) == 0 {
		_, err := fmt.Fprintf(w, "  none: the response would be 503 module_unavailable\n  → %s\n", startAdvice(l.Module))
		return err
	}
	t := terminal.NewTable("  NODE", "PLACE", "ADDRESS", "STATE", "IN FLIGHT", "EJECTED FOR", "TAKEN", "WHY")
	for _, c := range l.Candidates {
		ejected := terminal.Dash
		if c.EjectedUntil.After(now) {
			ejected = c.EjectedUntil.Sub(now).Round(time.Second).String()
		}
		t.Row("  "+c.Node, c.Place, c.Address, c.State, strconv.Itoa(c.InFlight), ejected, c.Verdict, cmdutil.OrDash(strings.Join(c.Reasons, "; ")))
	}
	return t.Print(w)
}

// addModuleDetails adds what the matched route's module declares: the methods that a gateway may call, and the modules that it depends
// on.
func (x *routeExplanation) addModuleDetails(p program.Program) {
	for _, m := range p.Modules {
		if m.Name != x.Module {
			continue
		}
		for _, info := range m.Contract.Infos() {
			if info.Allows(contract.Gateway) {
				x.Calls = append(x.Calls, info.Name)
			}
		}
		x.Needs = append(x.Needs, m.Needs...)
	}
}
