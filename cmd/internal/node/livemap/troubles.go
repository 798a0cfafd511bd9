package livemap

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/terminal"
	"holon/modules"
	"holon/transport/contract"
)

// Advice is what to type against a trouble.
type Advice struct {
	Program string
	// Start is the command that starts a module.
	Start func(module string) string
}

// troublesOf says what somebody should mend: modules that are missed, nodes that do not answer, modules whose own checks fail, and events
// that are parked.
func troublesOf(all []modules.Module, had map[string]time.Time, nodes []beat, lines []admin.MapEdge, a Advice) []admin.ClusterProblem {
	out := nowhere(all, had, nodes, lines, a)
	for _, n := range nodes {
		if n.state == admin.StateUnresponsive {
			out = append(out, admin.ClusterProblem{Text: "node " + n.name + " does not answer", Since: n.since, Command: a.Program + " members"})
			continue
		}
		for _, m := range n.modules {
			if m.State == "failing" {
				out = append(out, admin.ClusterProblem{Text: m.Name + " is failing on node " + n.name, Command: a.Program + " describe --cluster"})
			}
		}
	}
	for _, l := range lines {
		if l.Parked > 0 {
			out = append(out, admin.ClusterProblem{
				Text:    fmt.Sprintf("%s parked for %s", terminal.Plural(l.Parked, "event is", "events are"), l.Subscriber),
				Command: a.Program + " events ls --state parked --subscriber " + l.Subscriber,
			})
		}
	}
	return slices.CompactFunc(out, func(x, y admin.ClusterProblem) bool { return x.Text == y.Text })
}

const runsNowhere = " runs nowhere"

// nowhere lists the modules that are missing. had is the roster.
func nowhere(all []modules.Module, had map[string]time.Time, nodes []beat, lines []admin.MapEdge, a Advice) (out []admin.ClusterProblem) {
	for _, m := range all {
		if since, missed := missing(m.Name, all, had, nodes, lines); missed {
			out = append(out, admin.ClusterProblem{Text: m.Name + runsNowhere, Since: since, Command: a.Start(m.Name)})
		}
	}
	return out
}

// needs reports whether m cannot do all of its work without a module. Only a gateway serves the routes of modules.
func needs(m modules.Module, module string) bool {
	return slices.Contains(m.Needs, module) || module == string(contract.Gateway) && (m.Surface != nil || m.HTTP != nil)
}

// missing reports whether a module runs nowhere although it ran before, has data somewhere, somebody needs it, or something waits for it,
// and since when, as far as that is known.
func missing(module string, all []modules.Module, had map[string]time.Time, nodes []beat, lines []admin.MapEdge) (since time.Time, missed bool) {
	since, missed = had[module]
	for _, n := range nodes {
		switch {
		case n.runs(module) && n.state != admin.StateLost:
			return time.Time{}, false
		case n.runs(module):
			missed = true
			if since.Before(n.since) {
				since = n.since // the last one to go
			}
		}
	}
	missed = missed || slices.ContainsFunc(all, func(m modules.Module) bool {
		return needs(m, module) && slices.ContainsFunc(nodes, func(n beat) bool { return n.state != admin.StateLost && n.runs(m.Name) })
	})
	return since, missed || slices.ContainsFunc(lines, func(l admin.MapEdge) bool {
		return strings.HasSuffix(l.To, "/"+module) && cmp.Or(l.Waiting, l.Open) > 0
	})
}
