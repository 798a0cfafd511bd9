package livemap

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/transport/status"
)

// beat is what is known of a node at one moment.
type beat struct {
	name string
	// state, since, why and modules are those of its row.
	state   string
	since   time.Time
	why     string
	modules []admin.MapModule
	// now is what the node has counted, before what it had a while ago. Both are nil for a node that tells nothing; both are the same
	// for one that has not told anything new.
	now, before *admin.NodeCounters
}

func (b *beat) runs(module string) bool {
	return slices.ContainsFunc(b.modules, func(m admin.MapModule) bool { return m.Name == module })
}

// well reports whether there is nothing to see at the node.
func (b *beat) well() bool {
	return b.state == stateReady && b.why == "" &&
		!slices.ContainsFunc(b.modules, func(m admin.MapModule) bool { return m.State != stateReady })
}

// perSecond is the rate of a counter that was read twice.
func (b *beat) perSecond(now, before uint64) float64 {
	span := b.now.Uptime - b.before.Uptime
	if span <= 0 || now < before {
		return 0
	}
	return float64(now-before) / span.Seconds()
}

const stateReady = "ready"

// badness orders states, the worst last.
func badness(state string) int {
	return slices.Index([]string{stateReady, "starting", "draining", "failing", admin.StateUnresponsive, admin.StateLost}, state)
}

// seen is what somebody who watches the cluster remembers of its nodes: what they have counted a moment ago, and those that went.
type seen struct{ nodes map[string]*watchedNode }

// watchedNode is a node that is there, or was a while ago.
type watchedNode struct {
	cluster.Node
	// counts are its last answers, the newest at the end.
	counts []*admin.NodeCounters
	// since is when it fell silent or was lost, zero where it is neither.
	since time.Time
	lost  bool
	// replaced is when all of its modules were seen to run elsewhere after it was lost.
	replaced time.Time
	why      string
}

// reply is what came of asking a node: what it has counted, or why that is not known. Silent says that it did not answer at all.
type reply struct {
	counts *admin.NodeCounters
	silent bool
	why    string
}

func replyOf(counts admin.NodeCounters, err error) reply {
	switch {
	case err == nil:
		return reply{counts: &counts}
	case status.CodeOf(err) == status.Unimplemented:
		return reply{why: "older release"}
	case status.CodeOf(err) == status.PermissionDenied:
		return reply{why: status.From(err).Message}
	default:
		return reply{silent: true}
	}
}

const (
	// smoothed is over how many beats rates are taken.
	smoothed = 3
	// fades is how long a lost node is shown after others do its work, remembered how long one is whose work nobody does.
	fades      = 15 * time.Second
	remembered = time.Hour
)

// take notes what a view shows and what the nodes in it have answered, and returns all that there is to draw.
func (s *seen) take(v *cluster.View, homes []cluster.Home, replies map[string]reply, now time.Time) []beat {
	if s.nodes == nil {
		s.nodes = make(map[string]*watchedNode)
	}
	for _, n := range slices.Concat(v.Nodes, v.Stale) {
		s.here(n, replies[n.Name], now)
	}
	s.homes(v, homes)
	out := make([]beat, 0, len(s.nodes))
	for name, w := range s.nodes {
		if _, here := v.Node(name); !here && !w.gone(v, now) {
			delete(s.nodes, name)
			continue
		}
		out = append(out, w.beat(homes))
	}
	slices.SortFunc(out, func(a, b beat) int { return strings.Compare(a.name, b.name) })
	return out
}

// here notes a node that the view has.
func (s *seen) here(n cluster.Node, r reply, now time.Time) {
	w := s.nodes[n.Name]
	if w == nil || w.Boot != n.Boot {
		w = &watchedNode{}
		s.nodes[n.Name] = w
	}
	w.Node, w.lost, w.replaced, w.why = n, false, time.Time{}, r.why
	switch {
	case r.counts != nil:
		if len(w.counts) > 0 && w.counts[0].Boot != r.counts.Boot {
			w.counts = nil
		}
		if w.counts = append(w.counts, r.counts); len(w.counts) > smoothed+1 {
			w.counts = slices.Delete(w.counts, 0, 1)
		}
	case len(w.counts) > 0:
		w.counts = w.counts[len(w.counts)-1:] // nothing new happened, as far as is known
	}
	if !r.silent || n.State == cluster.Starting {
		w.since = time.Time{}
	} else if w.since.IsZero() {
		w.since = now
	}
}

// homes adds the nodes that are not there and have the data of a module: nobody else can do their work.
func (s *seen) homes(v *cluster.View, homes []cluster.Home) {
	for _, h := range homes {
		if _, here := v.Node(h.Node); here || len(v.Instances(h.Module)) > 0 {
			continue
		}
		w := s.nodes[h.Node]
		if w == nil {
			w = &watchedNode{Node: cluster.Node{Name: h.Node, Boot: h.Boot}, lost: true}
			s.nodes[h.Node] = w
		}
		if _, has := w.Module(h.Module); !has {
			at, _ := slices.BinarySearchFunc(w.Modules, h.Module, func(m cluster.ModuleState, name string) int { return strings.Compare(m.Name, name) })
			w.Modules = slices.Insert(slices.Clone(w.Modules), at, cluster.ModuleState{Name: h.Module})
		}
	}
}

// gone notes that a node is not in the view any more, and reports whether it is still worth a row. One that left in order is not, unless
// it took data along that is nowhere else.
func (w *watchedNode) gone(v *cluster.View, now time.Time) bool {
	missed := slices.ContainsFunc(w.Modules, func(m cluster.ModuleState) bool {
		return m.Name != admin.NodeContract.Module && len(v.Instances(m.Name)) == 0
	})
	if !w.lost {
		if w.State == cluster.Draining && !missed {
			return false
		}
		w.lost, w.since = true, now
	}
	w.counts = nil
	switch {
	case missed:
		w.replaced = time.Time{}
		return w.since.IsZero() || now.Sub(w.since) < remembered
	case w.replaced.IsZero():
		w.replaced = now
	}
	return now.Sub(w.replaced) < fades
}

func (w *watchedNode) beat(homes []cluster.Home) beat {
	b := beat{name: w.Name, state: w.State.String(), since: w.since, why: w.why}
	switch {
	case w.lost:
		b.state, b.why = admin.StateLost, ""
	case !w.since.IsZero():
		b.state = admin.StateUnresponsive
	}
	for _, m := range w.Modules {
		if m.Name == admin.NodeContract.Module || strings.HasPrefix(m.Name, "#") { // which this program does not know
			continue
		}
		one := admin.MapModule{Name: m.Name, State: m.State.String()}
		if w.lost {
			one.State = admin.StateLost
		} else if w.State != cluster.Ready {
			one.State = w.State.String()
		}
		one.Home = slices.ContainsFunc(homes, func(h cluster.Home) bool { return h.Module == m.Name && h.Node == w.Name })
		b.modules = append(b.modules, one)
	}
	if len(w.counts) > 0 {
		b.before, b.now = w.counts[0], w.counts[len(w.counts)-1]
	}
	return b
}

// roster remembers the modules that the cluster has had since this node started, also while nobody looks at the map.
type roster struct {
	mu sync.Mutex
	// ended is when each module lost its last instance, zero while it has one.
	ended map[string]time.Time
}

// note takes a new view of the cluster.
func (r *roster) note(v *cluster.View, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	next := make(map[string]time.Time, len(r.ended))
	for module, since := range r.ended {
		if next[module] = since; since.IsZero() {
			next[module] = now
		}
	}
	for _, n := range v.Nodes {
		for _, m := range n.Modules {
			next[m.Name] = time.Time{}
		}
	}
	r.ended = next
}

// had returns those modules, each with the time since which it runs nowhere.
func (r *roster) had() map[string]time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.ended)
}
