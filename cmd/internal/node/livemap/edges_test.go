package livemap

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

// withCounters adds two readings of the counters to a sample, ten seconds apart.
func withCounters(b nodeSample, before, now admin.NodeCounters) nodeSample {
	before.Uptime, now.Uptime = time.Minute, time.Minute+10*time.Second
	b.earlierCounters, b.counters = &before, &now
	return b
}

func TestEdges(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 12, 17, 17, 48, 3, 0, time.UTC)
	calls := func(n uint64) []admin.CallCount {
		return []admin.CallCount{{Caller: "gateway", Module: "order", Remote: true, Calls: n, Took: time.Duration(n) * 2 * time.Millisecond}}
	}
	to := func(counts ...uint64) (out []admin.RemoteCallCount) {
		for i, n := range counts {
			out = append(out, admin.RemoteCallCount{Module: "order", Node: fmt.Sprintf("o%d", i+1), Calls: n})
		}
		return out
	}
	edge := sampleWith("edge", "ready", "gateway")
	for name, row := range map[string]struct {
		nodes []nodeSample
		want  []admin.LiveMapEdge
	}{
		"requests": {
			[]nodeSample{withCounters(edge, admin.NodeCounters{Requests: 100, Errors: 3}, admin.NodeCounters{Requests: 510, Errors: 8})},
			[]admin.LiveMapEdge{{Kind: "http", To: "edge/gateway", PerSecond: 41, FailedPerSecond: 0.5}},
		},
		"a node without a gateway has none": {[]nodeSample{withCounters(sampleWith("a", "ready", "user"), admin.NodeCounters{}, admin.NodeCounters{})}, nil},
		"calls go where they went of late": {
			[]nodeSample{
				withCounters(edge, admin.NodeCounters{Calls: calls(100), RemoteCalls: to(100, 0)}, admin.NodeCounters{Calls: calls(500), RemoteCalls: to(200, 300)}),
				sampleWith("o1", "ready", "order"), sampleWith("o2", "ready", "order"),
			},
			[]admin.LiveMapEdge{
				{Kind: "http", To: "edge/gateway"},
				{Kind: "call", From: "edge/gateway", To: "o1/order", Place: "remote", PerSecond: 10, MeanMS: 2},
				{Kind: "call", From: "edge/gateway", To: "o2/order", Place: "remote", PerSecond: 30, MeanMS: 2},
			},
		},
		"without any of late the line stays": {
			[]nodeSample{withCounters(edge, admin.NodeCounters{Calls: calls(100), RemoteCalls: to(100)}, admin.NodeCounters{Calls: calls(100), RemoteCalls: to(100)}), sampleWith("o1", "ready", "order")},
			[]admin.LiveMapEdge{{Kind: "http", To: "edge/gateway"}, {Kind: "call", From: "edge/gateway", To: "o1/order", Place: "remote"}},
		},
		"calls wait for a node that is lost": {
			[]nodeSample{
				withCounters(edge, admin.NodeCounters{}, admin.NodeCounters{Calls: []admin.CallCount{{Caller: "gateway", Module: "order", Remote: true, Calls: 10, Failed: 5, Waiting: 12}}}),
				sampleWith("o1", "lost", "order"),
			},
			[]admin.LiveMapEdge{
				{Kind: "http", To: "edge/gateway"},
				{Kind: "call", From: "edge/gateway", To: "o1/order", Place: "remote", PerSecond: 0.5, FailedPerSecond: 0.5, Waiting: 12},
			},
		},
		"and for one that nobody has seen": {
			[]nodeSample{withCounters(edge, admin.NodeCounters{}, admin.NodeCounters{Calls: []admin.CallCount{{Caller: "gateway", Module: "order", Remote: true, Waiting: 2}}})},
			[]admin.LiveMapEdge{{Kind: "http", To: "edge/gateway"}, {Kind: "call", From: "edge/gateway", To: "/order", Place: "remote", Waiting: 2}},
		},
		"events": {
			[]nodeSample{
				withCounters(sampleWith("o1", "ready", "order"),
					admin.NodeCounters{Events: []admin.EventCount{{Module: "order", Subscriber: "user.orders", Delivered: 20}}},
					admin.NodeCounters{Events: []admin.EventCount{{Module: "order", Subscriber: "user.orders", Delivered: 141, Open: 52, Parked: 1, Oldest: now.Add(-4 * time.Second)}}}),
				sampleWith("c", "ready", "user"),
			},
			[]admin.LiveMapEdge{{Kind: "event", From: "o1/order", To: "c/user", Subscriber: "user.orders", Place: "remote", PerSecond: 12.1, Open: 52, Parked: 1, OldestSeconds: 4}},
		},
		"lines follow a module that has moved away": {
			[]nodeSample{
				withCounters(sampleWith("edge", "ready", "gateway", "user"), admin.NodeCounters{Calls: []admin.CallCount{{Caller: "gateway", Module: "order", Calls: 50}}}, admin.NodeCounters{
					Calls:       append(calls(100), admin.CallCount{Caller: "gateway", Module: "order", Calls: 150, Took: 200 * time.Millisecond}, admin.CallCount{Caller: "order", Module: "user", Calls: 7}),
					RemoteCalls: to(100), Events: []admin.EventCount{{Module: "order", Subscriber: "user.orders", Delivered: 20}},
				}),
				sampleWith("o1", "ready", "order"),
			},
			[]admin.LiveMapEdge{{Kind: "http", To: "edge/gateway"}, {Kind: "call", From: "edge/gateway", To: "o1/order", Place: "remote", PerSecond: 20, MeanMS: 2}},
		},
		"and one that has come back": {
			[]nodeSample{withCounters(sampleWith("edge", "ready", "gateway", "order"), admin.NodeCounters{}, admin.NodeCounters{Calls: calls(100), RemoteCalls: to(100)}), sampleWith("o1", "ready")},
			[]admin.LiveMapEdge{{Kind: "http", To: "edge/gateway"}, {Kind: "call", From: "edge/gateway", To: "edge/order", Place: "local", PerSecond: 10, MeanMS: 2}},
		},
		"a node that was started again has no rates yet": {
			[]nodeSample{withCounters(edge, admin.NodeCounters{Requests: 900}, admin.NodeCounters{Requests: 10})},
			[]admin.LiveMapEdge{{Kind: "http", To: "edge/gateway"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, rows := layoutRows(row.nodes)
			require.ElementsMatch(t, row.want, buildEdges(row.nodes, rows, now))
		})
	}
}

// TestBrokersOfReplicas has two replicas of a module. Each reports the whole backlog, and only b delivers and receives.
func TestBrokersOfReplicas(t *testing.T) {
	t.Parallel()
	replica := func(name, reason, inletState string, stored int64) nodeSample {
		b := sampleWith(name, "ready", "order")
		b.earlierCounters, b.counters = &admin.NodeCounters{}, &admin.NodeCounters{
			Uptime: time.Second, Events: []admin.EventCount{{Module: "order", Subscriber: "outlet.warehouse", Open: 5}},
			Brokers: admin.Brokers{
				Outlets: []admin.OutletStatus{{Name: "warehouse", Module: "order", Node: name, Reason: reason}},
				Inlets:  []admin.InletStatus{{Name: "bank", Module: "order", Node: name, State: inletState, Stored: stored}},
			},
		}
		return b
	}
	nodes := []nodeSample{replica("a", "", "standby", 1), replica("b", "connection refused", "receiving", 8), sampleWith("old", "ready", "user")}
	_, rows := layoutRows(nodes)
	require.Equal(t, []admin.LiveMapEdge{
		{Kind: "event", From: "/inlet.bank", To: "a/order", Place: "remote", PerSecond: 1},
		{Kind: "event", From: "/inlet.bank", To: "b/order", Place: "remote", PerSecond: 8},
		{Kind: "event", From: "a/order", To: "/outlet.warehouse", Subscriber: "outlet.warehouse", Place: "remote", Open: 5},
		{Kind: "event", From: "b/order", To: "/outlet.warehouse", Subscriber: "outlet.warehouse", Place: "remote"},
	}, buildEdges(nodes, rows, time.Now()))

	all := mergeBrokerStatuses(nodes)
	require.Equal(t, []admin.InletStatus{{Name: "bank", Module: "order", Node: "b", State: "receiving", Stored: 9}}, all.Inlets)
	require.Equal(t, []admin.ClusterProblem{
		{Text: "outlet warehouse cannot send: connection refused", Command: "holon events ls --subscriber outlet.warehouse"},
	}, brokerProblems(all, CommandSuggester{Program: "holon"}))
}
