package operate

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/terminal"
	"holon/modules/runtime/kernel"
)

// dryRunMove prints what moving a module to another node would do, and changes nothing.
func dryRunMove(nodes *cmdutil.ClusterClient, req admin.MoveRequest, output terminal.OutputFormat) error {
	plan, err := requestMove(nodes, req)
	if err != nil {
		return err
	}
	l, err := nodes.Members()
	if err != nil {
		return err
	}
	report := moveReport{MovePlan: plan, DryRun: true, Crossings: flowsCrossingNetwork(nodes.Env.Program.Modules, newNodesByModule(l), plan)}
	report.Access = cmdutil.TextIf(plan.Kind == admin.MoveForce, cmdutil.RestoredCredentialsWarning(nodes.Cmd, nodes.Env.Program, plan.Module))
	if len(report.Crossings) > 0 {
		var p admin.LiveMap
		_ = nodes.FoundNodes[0].Get(nodes.Cmd.Context(), "/pulse", &p) // the plan is still useful without rates
		addMeasuredRates(report.Crossings, p.Edges)
	}
	if output == "json" {
		return terminal.PrintJSON(nodes.Cmd, report)
	}
	return writeMovePlan(nodes.Cmd.OutOrStdout(), report, moveCommandLine(nodes.Cmd, req), cmdutil.NodeFlagsAsTyped(nodes.Cmd))
}

// writeMovePlan prints the output of `holon move --dry-run`. It suggests the given command line for the real move. It appends the
// given flags, such as --data-dir, to the other commands that it suggests.
func writeMovePlan(w io.Writer, r moveReport, command, flags string) error {
	t := terminal.NewTable()
	switch r.Kind {
	case admin.MoveNothing:
		_, err := fmt.Fprintln(w, moveHeadline(r.MovePlan))
		return err
	case admin.MoveStart:
		fmt.Fprintf(w, "%s would start on node %s; no node runs it now\n", r.Module, r.To)
	case admin.MoveForce:
		fmt.Fprintf(w, "%s would start on node %s, from the copy that the node has\n", r.Module, r.To)
	default:
		fmt.Fprintf(w, "%s would move from node %s to node %s%s\n", r.Module, r.From, r.To, cmdutil.TextIf(r.Running, "; that move is under way"))
		t.Row("  data", describeMovedData(r.MovePlan))
		if r.Kind == admin.MoveCopy {
			t.Row("  room", terminal.FormatBytes(r.FreeBytes)+" on node "+r.To+", beside data.min_free")
		}
		t.Row("  pause", cmp.Or(cmdutil.TextIf(r.PauseMS > 0, "about "+formatMillis(r.PauseMS)), "none")+cmdutil.TextIf(r.PauseBasis != "", " ("+r.PauseBasis+")"))
	}
	if err := t.Print(w); err != nil {
		return err
	}
	for _, warning := range r.Warnings {
		fmt.Fprintf(w, "  !! %s\n", terminal.Printable(warning))
	}
	t = terminal.NewTable("FROM → TO", "KIND", "RATE", "AFTER THE MOVE")
	for _, x := range r.Crossings {
		after := "crosses the network"
		switch {
		case !x.After:
			after = "no longer crosses the network"
		case x.Before:
			after = "still crosses the network"
		}
		arrow := map[string]string{admin.EdgeCall: " → ", admin.EdgeEvent: " ⇢ "}[x.Kind]
		t.Row(x.From+arrow+cmp.Or(x.Subscriber, x.To), x.Kind+"s", cmp.Or(cmdutil.TextIf(x.PerSecond > 0, cmdutil.FormatRatePerSecond(x.PerSecond)), terminal.Dash), after)
	}
	if len(r.Crossings) > 0 {
		fmt.Fprintln(w)
		if err := t.Print(w); err != nil {
			return err
		}
		fmt.Fprintf(w, "forecast each route's time with: holon meter --apart %s --rtt 1ms%s\n", r.Module, flags)
	}
	_, err := fmt.Fprintf(w, "%s\nnothing has changed\n  → %s\n", r.Access, command)
	return err
}

func describeMovedData(p admin.MovePlan) string {
	switch {
	case p.Kind == admin.MoveCopy:
		return terminal.FormatBytes(p.Bytes) + ", copied while " + p.Module + " serves"
	case p.Kind == admin.MoveLock:
		return terminal.FormatBytes(p.Bytes) + ", not copied: both nodes have the same data dir"
	case p.Engine == "none":
		return "none"
	default:
		return "stays at " + p.Engine
	}
}

// trafficFlow describes the calls or the events from one module to another. Before is true if this traffic crosses the network now.
// After is true if it will do so once the module has moved.
type trafficFlow struct {
	// Kind is admin.EdgeCall or admin.EdgeEvent. From and To are module names.
	Kind string `json:"kind"`
	From string `json:"from"`
	To   string `json:"to"`
	// Subscriber names the subscriber that receives the events. It is empty for calls, and for events that a module only watches live,
	// without a subscription.
	Subscriber string `json:"subscriber,omitempty"`
	Before     bool   `json:"crosses_before"`
	After      bool   `json:"crosses_after"`
	// PerSecond is the current number of calls or events per second.
	PerSecond float64 `json:"per_second"`
}

// nodesByModule maps each module to the nodes that run it. Nodes that have dropped out of the cluster are left out.
type nodesByModule map[string][]string

func newNodesByModule(l admin.MemberList) nodesByModule {
	p := nodesByModule{}
	for _, n := range l.Nodes {
		for _, m := range n.Modules {
			if n.State != admin.StateLost {
				p[m.Name] = append(p[m.Name], n.Node)
			}
		}
	}
	return p
}

// crossesNetwork reports whether any of the calls or events in x go from one node to another. They stay local if the sending node also
// runs the receiving module. The exception is events that a module only watches live, which go to every node that runs the module.
func (p nodesByModule) crossesNetwork(x trafficFlow) bool {
	from, to := p[x.From], p[x.To]
	if len(from) == 0 || len(to) == 0 {
		return false
	}
	watched := x.Kind == admin.EdgeEvent && x.Subscriber == ""
	return watched && len(to) > 1 || slices.ContainsFunc(from, func(node string) bool { return !slices.Contains(to, node) })
}

// flowsCrossingNetwork returns the traffic of the moving module that crosses the network, either before or after the move. Calls are listed
// before events.
func flowsCrossingNetwork(all []kernel.Module, before nodesByModule, plan admin.MovePlan) (out []trafficFlow) {
	after := maps.Clone(before)
	after[plan.Module] = append(slices.DeleteFunc(slices.Clone(before[plan.Module]), func(n string) bool { return n == plan.From || n == plan.To }), plan.To)
	for _, d := range admin.DeclaredDependencies(all) {
		x := trafficFlow{Kind: d.Kind, From: d.From, To: d.To, Subscriber: d.Subscriber}
		x.Before, x.After = before.crossesNetwork(x), after.crossesNetwork(x)
		if x.From != x.To && (x.From == plan.Module || x.To == plan.Module) && (x.Before || x.After) {
			out = append(out, x)
		}
	}
	slices.SortFunc(out, func(a, b trafficFlow) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To), cmp.Compare(a.Subscriber, b.Subscriber))
	})
	return slices.Compact(out)
}

// addMeasuredRates fills in the PerSecond field of each flow, by summing the rates that the nodes have measured for it.
func addMeasuredRates(flows []trafficFlow, edges []admin.LiveMapEdge) {
	for i, x := range flows {
		for _, l := range edges {
			if l.Kind == x.Kind && cmdutil.ModuleOfEndpoint(l.From) == x.From && cmdutil.ModuleOfEndpoint(l.To) == x.To && l.Subscriber == x.Subscriber {
				flows[i].PerSecond += l.PerSecond
			}
		}
	}
}
