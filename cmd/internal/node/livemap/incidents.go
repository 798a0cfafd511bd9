package livemap

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/transport/runtime/encoding/uuidv7"
)

// The list of incidents has at most maxIncidents entries, and none older than incidentRetention.
const (
	maxIncidents      = 20
	incidentRetention = 24 * time.Hour
)

// incidentLog remembers the cluster's recent incidents in memory. It learns about nodes and moves from gossip, even while no client is
// watching. It learns about schedules, runs and parked events only while the nodes are polled.
type incidentLog struct {
	mu sync.Mutex
	// entries are sorted by time, newest first.
	entries []loggedIncident
	// members has the nodes that are serving or have recently left, by name.
	members map[string]seenMember
	// soleNodes maps a module to the last node that was alone in running it.
	soleNodes map[string]string
	// parkedCounts has the last known number of parked events, by publisher and subscriber.
	parkedCounts map[string]int
}

// loggedIncident is an incident with a key. A repetition of an incident has the same key and replaces the entry, so that one failing
// schedule cannot fill the list.
type loggedIncident struct {
	admin.Incident
	key string
}

// seenMember is a node as gossip last described it. leftAt is zero while the node is in the cluster.
type seenMember struct {
	cluster.Node
	leftAt time.Time
}

// recent returns the incidents, newest first.
func (l *incidentLog) recent(now time.Time) (out []admin.Incident) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if now.Sub(e.At) < incidentRetention {
			out = append(out, e.Incident)
		}
	}
	return out
}

// add records an incident. An empty key means that the incident replaces no other. The caller holds mu.
func (l *incidentLog) add(key string, incident admin.Incident) {
	l.entries = slices.DeleteFunc(l.entries, func(e loggedIncident) bool { return key != "" && e.key == key })
	l.entries = slices.Insert(l.entries, 0, loggedIncident{incident, key})
	slices.SortStableFunc(l.entries, func(a, b loggedIncident) int { return b.At.Compare(a.At) })
	l.entries = l.entries[:min(len(l.entries), maxIncidents)]
}

// recordView compares a view of the cluster with the earlier ones, and records the nodes that left or returned, and the modules that
// moved. A node that is still starting counts as absent.
func (l *incidentLog) recordView(v *cluster.View, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.members == nil {
		l.members, l.soleNodes = make(map[string]seenMember), make(map[string]string)
	}
	for name, m := range l.members {
		switch n, present := v.Node(name); {
		case m.leftAt.IsZero() && (!present || n.Boot != m.Boot):
			l.members[name] = seenMember{m.Node, now}
			l.add("", departureIncident(m.Node, now))
		case !m.leftAt.IsZero() && now.Sub(m.leftAt) > incidentRetention:
			delete(l.members, name)
		}
	}
	for _, n := range v.Nodes {
		if n.State == cluster.Starting {
			continue
		}
		if before := l.members[n.Name]; !before.leftAt.IsZero() {
			l.add(n.Boot, returnIncident(before, n, now))
		}
		l.members[n.Name] = seenMember{Node: n}
		l.recordMovesTo(n, v, now)
	}
}

// departureIncident describes a node that has left the cluster. A node that stops in order announces first that it is draining.
func departureIncident(n cluster.Node, now time.Time) admin.Incident {
	if n.State == cluster.Draining {
		return admin.Incident{At: now, Text: "node " + n.Name + " stopped in order", Nodes: []string{n.Name}}
	}
	return admin.Incident{At: now, Text: "node " + n.Name + " was lost", Nodes: []string{n.Name}, Failure: true}
}

// returnIncident describes a node that serves again. Gossip takes seconds to notice a lost node, so the absence is a lower bound.
func returnIncident(before seenMember, n cluster.Node, now time.Time) admin.Incident {
	cause, failure := "a crash", true
	if n.Boot == before.Boot {
		cause = "a loss of contact"
	} else if before.State == cluster.Draining {
		cause, failure = "an orderly stop", false
	}
	text := "node " + n.Name + " is back after " + cause
	if away := now.Sub(before.leftAt).Truncate(time.Second); away > 0 {
		text += fmt.Sprintf("; it was away for at least %s", away)
	}
	return admin.Incident{At: now, Text: text, Nodes: []string{n.Name}, Failure: failure}
}

// recordMovesTo records each module that now runs only on n, and before ran only on another node. The caller holds mu.
func (l *incidentLog) recordMovesTo(n cluster.Node, v *cluster.View, now time.Time) {
	for _, m := range n.Modules {
		if m.Name == admin.NodeContract.Module || strings.HasPrefix(m.Name, "#") {
			continue
		}
		if instances := v.Instances(m.Name); len(instances) != 1 || instances[0].Node != n.Name {
			continue
		}
		if from := l.soleNodes[m.Name]; from != "" && from != n.Name {
			l.add("", admin.Incident{At: now, Text: fmt.Sprintf("%s moved from node %s to node %s", m.Name, from, n.Name), Nodes: []string{from, n.Name}})
		}
		l.soleNodes[m.Name] = n.Name
	}
}

// recordCounters records the incidents that only a node's own counters show: failed schedules, undone runs, newly parked events, and
// a crash that this node did not witness.
func (l *incidentLog) recordCounters(n nodeSample, now time.Time) {
	if n.counters == nil || n.state == admin.StateUnresponsive {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.parkedCounts == nil {
		l.parkedCounts = make(map[string]int)
	}
	addFailure := func(key string, at time.Time, text string) {
		l.add(key, admin.Incident{At: at, Text: text, Nodes: []string{n.name}, Failure: true})
	}
	// If gossip has shown the node's return, that entry has the same key and says more.
	boot := n.counters.Boot
	if n.counters.StartedAfterCrash && !slices.ContainsFunc(l.entries, func(e loggedIncident) bool { return e.key == boot && e.Failure }) {
		addFailure(boot, uuidv7.Time(boot), "node "+n.name+" started again after a crash")
	}
	for _, s := range n.counters.FailedSchedules {
		addFailure("schedule "+s.Name, s.At, s.Describe(n.name))
	}
	for _, w := range n.counters.FailingWork {
		if w.Kind.HasEnded() {
			text, _ := admin.DescribeFailingWork(w)
			addFailure(string(w.Kind)+" "+w.Name+" "+n.name, w.At, text)
		}
	}
	for _, e := range n.counters.Events {
		before := findOrZero(n.earlierCounters.Events, func(o admin.EventCount) bool { return o.Module == e.Module && o.Subscriber == e.Subscriber })
		// A node's count also rises when the publisher restarts or moves there. The number is then the same as before.
		key := "parked " + e.Module + " " + e.Subscriber
		if e.Parked > before.Parked && e.Parked != l.parkedCounts[key] {
			addFailure(key, now, fmt.Sprintf("an event of %s was parked for %s", e.Module, e.Subscriber))
		}
		l.parkedCounts[key] = e.Parked
	}
}
