package livemap

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

// counted is a node that has counted for ten seconds more than it had before.
func counted(b beat, before, now admin.NodeCounters) beat {
	before.Uptime, now.Uptime = time.Minute, time.Minute+10*time.Second
	b.before, b.now = &before, &now
	return b
}

func TestLines(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 12, 17, 17, 48, 3, 0, time.UTC)
	calls := func(n uint64) []admin.CallCount {
		return []admin.CallCount{{Caller: "gateway", Module: "order", Remote: true, Calls: n, Took: time.Duration(n) * 2 * time.Millisecond}}
	}
	to := func(counts ...uint64) (out []admin.InstanceCount) {
		for i, n := range counts {
			out = append(out, admin.InstanceCount{Module: "order", Node: fmt.Sprintf("o%d", i+1), Calls: n})
		}
		return out
	}
	edge := on("edge", "ready", "gateway")
	for name, row := range map[string]struct {
		nodes []beat
		want  []admin.MapEdge
	}{
		"requests": {
			[]beat{counted(edge, admin.NodeCounters{Requests: 100, Errors: 3}, admin.NodeCounters{Requests: 510, Errors: 8})},
			[]admin.MapEdge{{Kind: "http", To: "edge/gateway", PerSecond: 41, FailedPerSecond: 0.5}},
		},
		"a node without a gateway has none": {[]beat{counted(on("a", "ready", "user"), admin.NodeCounters{}, admin.NodeCounters{})}, nil},
		"calls go where they went of late": {
			[]beat{
				counted(edge, admin.NodeCounters{Calls: calls(100), RemoteCalls: to(100, 0)}, admin.NodeCounters{Calls: calls(500), RemoteCalls: to(200, 300)}),
				on("o1", "ready", "order"), on("o2", "ready", "order"),
			},
			[]admin.MapEdge{
				{Kind: "http", To: "edge/gateway"},
				{Kind: "call", From: "edge/gateway", To: "o1/order", Place: "remote", PerSecond: 10, MeanMS: 2},
				{Kind: "call", From: "edge/gateway", To: "o2/order", Place: "remote", PerSecond: 30, MeanMS: 2},
			},
		},
		"without any of late the line stays": {
			[]beat{counted(edge, admin.NodeCounters{Calls: calls(100), RemoteCalls: to(100)}, admin.NodeCounters{Calls: calls(100), RemoteCalls: to(100)}), on("o1", "ready", "order")},
			[]admin.MapEdge{{Kind: "http", To: "edge/gateway"}, {Kind: "call", From: "edge/gateway", To: "o1/order", Place: "remote"}},
		},
		"calls wait for a node that is lost": {
			[]beat{
				counted(edge, admin.NodeCounters{}, admin.NodeCounters{Calls: []admin.CallCount{{Caller: "gateway", Module: "order", Remote: true, Calls: 10, Failed: 5, Waiting: 12}}}),
				on("o1", "lost", "order"),
			},
			[]admin.MapEdge{
				{Kind: "http", To: "edge/gateway"},
				{Kind: "call", From: "edge/gateway", To: "o1/order", Place: "remote", PerSecond: 0.5, FailedPerSecond: 0.5, Waiting: 12},
			},
		},
		"and for one that nobody has seen": {
			[]beat{counted(edge, admin.NodeCounters{}, admin.NodeCounters{Calls: []admin.CallCount{{Caller: "gateway", Module: "order", Remote: true, Waiting: 2}}})},
			[]admin.MapEdge{{Kind: "http", To: "edge/gateway"}, {Kind: "call", From: "edge/gateway", To: "/order", Place: "remote", Waiting: 2}},
		},
		"events": {
			[]beat{
				counted(on("o1", "ready", "order"),
					admin.NodeCounters{Events: []admin.EventCount{{Module: "order", Subscriber: "user.orders", Delivered: 20}}},
					admin.NodeCounters{Events: []admin.EventCount{{Module: "order", Subscriber: "user.orders", Delivered: 141, Open: 52, Parked: 1, Oldest: now.Add(-4 * time.Second)}}}),
				on("c", "ready", "user"),
			},
			[]admin.MapEdge{{Kind: "event", From: "o1/order", To: "c/user", Subscriber: "user.orders", Place: "remote", PerSecond: 12.1, Open: 52, Parked: 1, OldestSeconds: 4}},
		},
		"lines follow a module that has moved away": {
			[]beat{
				counted(on("edge", "ready", "gateway", "user"), admin.NodeCounters{Calls: []admin.CallCount{{Caller: "gateway", Module: "order", Calls: 50}}}, admin.NodeCounters{
					Calls:       append(calls(100), admin.CallCount{Caller: "gateway", Module: "order", Calls: 150, Took: 200 * time.Millisecond}, admin.CallCount{Caller: "order", Module: "user", Calls: 7}),
					RemoteCalls: to(100), Events: []admin.EventCount{{Module: "order", Subscriber: "user.orders", Delivered: 20}},
				}),
				on("o1", "ready", "order"),
			},
			[]admin.MapEdge{{Kind: "http", To: "edge/gateway"}, {Kind: "call", From: "edge/gateway", To: "o1/order", Place: "remote", PerSecond: 20, MeanMS: 2}},
		},
		"and one that has come back": {
			[]beat{counted(on("edge", "ready", "gateway", "order"), admin.NodeCounters{}, admin.NodeCounters{Calls: calls(100), RemoteCalls: to(100)}), on("o1", "ready")},
			[]admin.MapEdge{{Kind: "http", To: "edge/gateway"}, {Kind: "call", From: "edge/gateway", To: "edge/order", Place: "local", PerSecond: 10, MeanMS: 2}},
		},
		"a node that was started again has no rates yet": {
			[]beat{counted(edge, admin.NodeCounters{Requests: 900}, admin.NodeCounters{Requests: 10})},
			[]admin.MapEdge{{Kind: "http", To: "edge/gateway"}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, rows := rowsOf(row.nodes)
			require.ElementsMatch(t, row.want, linesOf(row.nodes, rows, now))
		})
	}
}

// TestBrokersOfReplicas has two replicas of a module. Each reports the whole backlog, and only b delivers and receives.
func TestBrokersOfReplicas(t *testing.T) {
	t.Parallel()
	replica := func(name, reason, inletState string, stored int64) beat {
		b := on(name, "ready", "order")
		b.before, b.now = &admin.NodeCounters{}, &admin.NodeCounters{
			Uptime: time.Second, Events: []admin.EventCount{{Module: "order", Subscriber: "outlet.warehouse", Open: 5}},
			Brokers: admin.Brokers{
				Outlets: []admin.OutletStatus{{Name: "warehouse", Module: "order", Node: name, Reason: reason}},
				Inlets:  []admin.InletStatus{{Name: "bank", Module: "order", Node: name, State: inletState, Stored: stored}},
			},
		}
		return b
	}
	nodes := []beat{replica("a", "", "standby", 1), replica("b", "connection refused", "receiving", 8), on("old", "ready", "user")}
	_, rows := rowsOf(nodes)
	require.Equal(t, []admin.MapEdge{
		{Kind: "event", From: "/inlet.bank", To: "a/order", Place: "remote", PerSecond: 1},
		{Kind: "event", From: "/inlet.bank", To: "b/order", Place: "remote", PerSecond: 8},
		{Kind: "event", From: "a/order", To: "/outlet.warehouse", Subscriber: "outlet.warehouse", Place: "remote", Open: 5},
		{Kind: "event", From: "b/order", To: "/outlet.warehouse", Subscriber: "outlet.warehouse", Place: "remote"},
	}, linesOf(nodes, rows, time.Now()))

	all := brokersOf(nodes)
	require.Equal(t, []admin.InletStatus{{Name: "bank", Module: "order", Node: "b", State: "receiving", Stored: 9}}, all.Inlets)
	require.Equal(t, []admin.ClusterProblem{
		{Text: "outlet warehouse cannot send: connection refused", Command: "holon events ls --subscriber outlet.warehouse"},
	}, brokerTroubles(all, Advice{Program: "holon"}))
}
