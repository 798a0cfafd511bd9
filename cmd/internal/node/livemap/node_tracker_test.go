package livemap

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cmd/internal/admin"
)

// TestNodeTracker follows the cluster while its only node with order is killed, and another one takes its place.
func TestNodeTracker(t *testing.T) {
	t.Parallel()
	member := func(name, boot string, state cluster.State, names ...string) cluster.Node {
		n := cluster.Node{Name: name, Boot: boot, State: state}
		for _, m := range append(names, "node") { // the modules must be sorted by name
			n.Modules = append(n.Modules, cluster.ModuleState{Name: m, State: cluster.Ready})
		}
		return n
	}
	edge, b, c := member("edge", "1", cluster.Ready, "gateway"), member("b", "1", cluster.Ready), member("c", "1", cluster.Ready)
	b.Modules = append(b.Modules, cluster.ModuleState{Name: "order", State: cluster.Ready})
	c.Modules = append(c.Modules, cluster.ModuleState{Name: "order", State: cluster.Ready})
	home := cluster.Home{Module: "order", Node: "b", Boot: "1"}

	tracker, now := new(nodeTracker), time.Date(2026, 12, 17, 17, 48, 0, 0, time.UTC)
	up := time.Minute
	poll := func(after time.Duration, homes []cluster.Home, silent string, nodes ...cluster.Node) string {
		now, up = now.Add(after), up+after
		replies := make(map[string]pollResult)
		for _, n := range nodes {
			if replies[n.Name] = (pollResult{counters: &admin.NodeCounters{Boot: n.Boot, Uptime: up}}); n.Name == silent {
				replies[n.Name] = pollResult{unresponsive: true}
			}
		}
		var out []string
		for _, n := range tracker.update(&cluster.View{Nodes: nodes}, homes, replies, now) {
			text := n.name + " " + n.state
			if !n.since.IsZero() {
				text += " for " + now.Sub(n.since).String()
			}
			out = append(out, text)
		}
		return strings.Join(out, ", ")
	}
	homes := []cluster.Home{home}
	require.Equal(t, "b ready, edge ready", poll(0, homes, "", b, edge))
	require.Equal(t, "b ready, edge ready", poll(time.Second, homes, "", b, edge))
	require.Equal(t, "b silent for 0s, edge ready", poll(time.Second, homes, "b", b, edge))
	require.Equal(t, "b silent for 1s, edge ready", poll(time.Second, homes, "b", b, edge))
	require.Equal(t, "b lost for 0s, edge ready", poll(time.Second, homes, "", edge))
	require.Equal(t, "b lost for 10m0s, edge ready", poll(10*time.Minute, homes, "", edge), "nobody does its work")
	moved := []cluster.Home{{Module: "order", Node: "c", Boot: "1"}}
	require.Equal(t, "b lost for 10m1s, c ready, edge ready", poll(time.Second, moved, "", c, edge))
	require.Equal(t, "b lost for 10m15s, c ready, edge ready", poll(14*time.Second, moved, "", c, edge))
	require.Equal(t, "c ready, edge ready", poll(time.Second, moved, "", c, edge))

	c.State = cluster.Draining
	require.Equal(t, "c draining, edge ready", poll(time.Second, nil, "", c, edge))
	require.Equal(t, "edge ready", poll(time.Second, nil, "", b, edge)[len("b ready, "):], "who left in order is missed by nobody")

	tracker = new(nodeTracker) // a new tracker finds the lost node through its home
	require.Equal(t, "b lost, edge ready", poll(0, homes, "", edge))
}

func TestCountsOfAnotherBoot(t *testing.T) {
	t.Parallel()
	var all nodeTracker
	count := func(boot string, up time.Duration, requests uint64) nodeSample {
		v := &cluster.View{Nodes: []cluster.Node{{Name: "a", Boot: boot, State: cluster.Ready}}}
		return all.update(v, nil, map[string]pollResult{"a": {counters: &admin.NodeCounters{Boot: boot, Uptime: up, Requests: requests}}}, time.Time{})[0]
	}
	for i := range 6 {
		b := count("1", time.Duration(i)*time.Second, uint64(i))
		require.EqualValues(t, i, b.counters.Requests)
		require.EqualValues(t, max(i-rateWindowPolls, 0), b.earlierCounters.Requests)
	}
	b := count("2", time.Second, 1)
	require.Same(t, b.counters, b.earlierCounters, "nothing is taken from two boots")
}
