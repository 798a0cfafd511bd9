package livemap

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
)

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
