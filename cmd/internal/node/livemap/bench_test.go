package livemap

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cmd/internal/admin"
)

// BenchmarkPulseOfHundredNodes measures one poll of a hundred nodes, without the network: decoding their counters, and building and
// encoding the map. Ten nodes run order and user, and the others are gateways that call all ten.
func BenchmarkPulseOfHundredNodes(b *testing.B) {
	v, answer := &cluster.View{}, admin.NodeCounters{Boot: "1", Requests: 1e6}
	for i := range 100 {
		n := cluster.Node{Name: fmt.Sprintf("n%02d", i), Boot: "1", State: cluster.Ready, Modules: []cluster.ModuleState{{Name: "gateway", State: cluster.Ready}}}
		if i < 10 {
			n.Modules = []cluster.ModuleState{{Name: "order", State: cluster.Ready}, {Name: "user", State: cluster.Ready}}
			for _, m := range n.Modules {
				answer.RemoteCalls = append(answer.RemoteCalls, admin.RemoteCallCount{Module: m.Name, Node: n.Name, Calls: 1e5})
			}
		}
		v.Nodes = append(v.Nodes, n)
	}
	for _, c := range [][2]string{{"gateway", "order"}, {"gateway", "user"}, {"order", "user"}} {
		answer.Calls = append(answer.Calls, admin.CallCount{Caller: c[0], Module: c[1], Remote: true, Calls: 1e6, Took: time.Hour})
	}
	answer.Events = []admin.EventCount{{Module: "order", Subscriber: "user.orders", Delivered: 1e6}, {Module: "user", Subscriber: "order.customers", Delivered: 1e3}}
	var all nodeTracker
	began, size := time.Now(), 0
	b.ReportAllocs()
	for b.Loop() {
		answer.Uptime += time.Second
		answer.Requests += 1000
		replies := make(map[string]pollResult, len(v.Nodes))
		for _, n := range v.Nodes {
			raw, err := cbor.Marshal(answer) // as the node itself does
			require.NoError(b, err)
			counts := new(admin.NodeCounters)
			require.NoError(b, cbor.Unmarshal(raw, counts))
			replies[n.Name] = pollResult{counters: counts}
		}
		nodes := all.update(v, nil, replies, began.Add(answer.Uptime))
		p := admin.LiveMap{Modules: layoutColumns(testProgram.Modules)}
		var rows map[string]string
		p.Rows, rows = layoutRows(nodes)
		p.Edges = buildEdges(nodes, rows, began.Add(answer.Uptime))
		p.Problems = findProblems(testProgram.Modules, nil, nodes, p.Edges, CommandSuggester{})
		text, err := json.Marshal(p)
		require.NoError(b, err)
		size = len(text)
	}
	b.ReportMetric(float64(size), "bytes")
	b.ReportMetric(100*float64(b.Elapsed())/float64(b.N)/float64(largeClusterPollInterval), "%-of-a-core")
}
