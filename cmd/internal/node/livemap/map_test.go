package livemap

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/modules"
)

func TestColumns(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		all  []modules.Module
		want []string
	}{
		"callers first": {
			[]modules.Module{{Name: "user"}, {Name: "registry"}, {Name: "order", Needs: []string{"user"}}, {Name: "gateway", Needs: []string{"user"}}},
			[]string{"gateway", "order", "user", "registry"},
		},
		"no gateway":           {[]modules.Module{{Name: "b"}, {Name: "a"}}, []string{"a", "b"}},
		"they need each other": {[]modules.Module{{Name: "b", Needs: []string{"a"}}, {Name: "a", Needs: []string{"b"}}, {Name: "c"}}, []string{"c", "a", "b"}},
		"a chain":              {[]modules.Module{{Name: "a"}, {Name: "b", Needs: []string{"a"}}, {Name: "c", Needs: []string{"b"}}}, []string{"c", "b", "a"}},
		"a need that is not there": {
			[]modules.Module{{Name: "gateway", Needs: []string{"user"}}}, []string{"gateway"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, row.want, columnsOf(row.all))
		})
	}
}

// on is a node with modules, all of them ready.
func on(name, state string, names ...string) beat {
	b := beat{name: name, state: state}
	for _, m := range names {
		b.modules = append(b.modules, admin.MapModule{Name: m, State: state})
	}
	return b
}

func TestRows(t *testing.T) {
	t.Parallel()
	many := func(n int, state, prefix string, names ...string) (out []beat) {
		for i := range n {
			out = append(out, on(fmt.Sprintf("%s%03d", prefix, i), state, names...))
		}
		return out
	}
	join := func(all ...[]beat) (out []beat) {
		for _, some := range all {
			out = append(out, some...)
		}
		return out
	}
	var apart []beat // nodes of which no two have the same modules
	for i := range 30 {
		apart = append(apart, on(fmt.Sprintf("n%02d", i), "ready", fmt.Sprintf("m%02d", i)))
	}
	for name, row := range map[string]struct {
		nodes []beat
		want  []string
	}{
		"none":                    {nil, []string{}},
		"few have their own rows": {join(many(3, "ready", "b", "user"), many(1, "lost", "a", "order")), []string{"a000 1 lost", "b000 1 ready", "b001 1 ready", "b002 1 ready"}},
		"many share one": {
			join(many(96, "ready", "g", "gateway", "registry"), many(1, "ready", "o", "order"), many(1, "ready", "u", "user")),
			[]string{"gateway, registry nodes 96 ready", "o000 1 ready", "u000 1 ready"},
		},
		"who is unwell stands at the top": {
			join(many(96, "ready", "g", "gateway"), many(1, "silent", "x", "gateway"), many(2, "ready", "o", "order")),
			[]string{"x000 1 silent", "gateway nodes 96 ready", "order nodes 2 ready"},
		},
		"too many of them share one": {
			join(many(50, "ready", "g", "gateway"), many(20, "lost", "x", "gateway"), many(1, "draining", "a", "gateway")),
			[]string{
				"a000 1 draining", "x000 1 lost", "x001 1 lost", "x002 1 lost", "x003 1 lost", "x004 1 lost", "x005 1 lost", "x006 1 lost",
				"x007 1 lost", "x008 1 lost", "unwell nodes 11 lost", "gateway nodes 50 ready",
			},
		},
		"nodes that wait for modules": {
			join(many(12, "ready", "e"), many(1, "ready", "g", "gateway")), []string{"g000 1 ready", "nodes without modules 12 ready"},
		},
		"too many groups": {apart, []string{
			"n00 1 ready", "n01 1 ready", "n02 1 ready", "n03 1 ready", "n04 1 ready", "n05 1 ready", "n06 1 ready", "other nodes 23 ready",
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			rows, at := rowsOf(row.nodes)
			got := []string{}
			ids := make(map[string]bool)
			for _, r := range rows {
				got = append(got, fmt.Sprint(r.ID, " ", r.Nodes, " ", r.State))
				ids[r.ID] = true
			}
			require.Equal(t, row.want, got)
			require.LessOrEqual(t, len(rows), maxRows)
			for _, n := range row.nodes {
				require.Contains(t, ids, at[n.name], "each node is in a row that is there")
			}
		})
	}
}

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
