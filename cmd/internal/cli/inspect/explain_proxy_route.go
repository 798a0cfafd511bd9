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
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/gateway/runtime/gatewaystatus"
)

// proxyRoute is a route on which the gateway acts as a reverse proxy, with the current state of the route's backends.
type proxyRoute struct {
	gatewaystatus.RouteState
	// Node names the gateway that reported the route's state. It is empty if no gateway runs. The backends are then shown with default
	// values, not with their real state.
	Node string `json:"node,omitempty"`
	// Stale is true if the gateway has no route with this name and path, because it has not reloaded a changed configuration.
	Stale bool `json:"stale,omitempty"`
	// Pulled lists the versions of the route's backends that the gateway has stopped using because they failed too often.
	Pulled admin.PulledCanaryVersions `json:"pulled,omitempty"`
}

// fetchRouteState updates r with the route's state on a running gateway. It does nothing if no node runs.
func fetchRouteState(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, dataDir string, r *proxyRoute) error {
	if nodes, err := finder.FindRunning(c, e, dataDir); err != nil || len(nodes) == 0 {
		return err
	}
	var l admin.RouteList
	n, err := finder.Get(c, e, "/routes", &l)
	if err != nil {
		return err
	}
	r.Node, r.Stale = n.Name, true
	for _, running := range l.Items {
		if running.Name == r.Name && running.Path == r.Path {
			r.RouteState, r.Stale, r.Pulled = running, false, l.Pulled.ForRoute(running)
		}
	}
	return nil
}

// matchGatewayRoute returns the route that a running gateway would choose for a request. It returns nil if no gateway responds.
func matchGatewayRoute(c *cobra.Command, e program.CommandEnvironment, finder *cmdutil.NodeFinder, method, host, path string) *gatewaystatus.RouteState {
	var m admin.RouteMatch
	_, _ = finder.Get(c, e, "/routes/match?"+url.Values{"method": {method}, "host": {host}, "path": {path}}.Encode(), &m) // after an error, m is empty
	return m.Route
}

// writeTo prints the route and its instances as text.
func (r *proxyRoute) writeTo(w io.Writer, request, dataDir string, now time.Time) error {
	by := "route " + r.Name + " (gateway.routes)"
	if r.Own {
		by = "module " + r.Name + ", which is a handler"
	}
	fmt.Fprintf(w, "%s is taken by %s, %s\n", request, by, r.Path)
	t := terminal.NewTable()
	if r.GRPC {
		t.Row("  protocol", "gRPC: other requests get 415")
	}
	t.Row("  who may", r.Tenant.AddTo(r.formatAccess()))
	t.Row("  rate limit", cmp.Or(r.RateLimit, "none"))
	t.Row("  priority", r.Priority)
	if r.Module != "" {
		t.Row("  goes to", "module "+r.Module+", by its own route: holon explain shows where, with the path that is sent on")
		return t.Print(w)
	}
	if err := t.Print(w); err != nil {
		return err
	}
	switch {
	case r.Node == "":
		_, err := fmt.Fprintf(w, "\nno gateway runs in %s, so the state of the instances is unknown\n", dataDir)
		return err
	case r.Stale:
		fmt.Fprintf(w, "\nthe gateway on node %s does not have this route yet\n  → holon routes reload\n", r.Node)
	default:
		fmt.Fprintf(w, "\ninstances, as node %s (a gateway) sees them\n", r.Node)
	}
	defer cmdutil.WriteFailingVersions(w, r.Node, r.Pulled)
	if len(r.Instances) == 0 {
		_, err := fmt.Fprintf(w, "  nobody: %s\n", r.Why)
		return err
	}
	i := terminal.NewTable("  INSTANCE", "VERSION", "SHARE", "IN FLIGHT", "FAILURES", "BREAKER", "TAKEN")
	for _, in := range r.Instances {
		i.Row("  "+in.Address, cmdutil.OrDash(in.Version), strconv.Itoa(in.Weight), strconv.Itoa(in.InFlight), strconv.Itoa(in.Failures),
			cmdutil.FormatBreakerState(in.Breaker, in.Until, now), r.formatBackendPriority(in, now))
	}
	return i.Print(w)
}

// formatAccess says who may use the route.
func (r *proxyRoute) formatAccess() string {
	switch {
	case r.Auth == "none":
		return "everybody"
	case r.Module != "":
		return "as the module's own route says"
	}
	who := "clients with a valid token, or with an API key of scope " + r.Scope
	if len(r.Roles) > 0 {
		who += "; one of the roles " + strings.Join(r.Roles, ", ")
	}
	if len(r.Scopes) > 0 {
		who += "; the scopes " + strings.Join(r.Scopes, ", ")
	}
	return who
}

// formatBackendPriority says whether the gateway chooses this backend of the route first, last or never, and why.
func (r *proxyRoute) formatBackendPriority(in gatewaystatus.Instance, now time.Time) string {
	direct := slices.ContainsFunc(r.Instances, func(own gatewaystatus.Instance) bool { return own.Here && !own.Last })
	switch {
	case in.Here && !in.Last:
		return "always, and directly"
	case direct:
		return "never, while the module works on the gateway's node"
	case in.Pulled:
		return "last: its version is pulled"
	case in.Away:
		return "last: it cannot be reached"
	case in.Last && r.Handler:
		return "last: it fails its checks or drains"
	case in.Last:
		return "last: it fails the registry's checks"
	case in.Weight == 0:
		return "never: its version has weight 0"
	case in.Until.After(now):
		return "last: it has failed too often"
	case !in.Until.IsZero():
		return "one request at a time, as a trial"
	default:
		return "first"
	}
}
