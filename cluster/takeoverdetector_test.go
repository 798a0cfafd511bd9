package cluster_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
)

// TestStalledHome checks that a stalled home contacts its peers before it serves again, and yields to its replacement. Callers must be
// sent only to the current home.
func TestStalledHome(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Add(func(p *cluster.Params) { p.Known = append(p.Known, "order") })
		has := func(p *cluster.Params) { p.Modules = []cluster.Module{{Name: "order", Major: 1}} }
		old, next := f.Add(has), f.Add(has)
		f.AwaitAll(f.Nodes, 5*time.Second, "three", hasNodes(3))
		for _, n := range f.Nodes {
			n.SetState(cluster.Ready)
		}
		for _, n := range []*clustertest.Node{old, next} {
			require.NoError(t, n.SetModule("order", cluster.Ready))
		}
		require.NoError(t, (<-claimAsync(t.Context(), old, orderClaim("s1"))).err)
		only := func(n *clustertest.Node) func() bool {
			return func() bool {
				at := f.Nodes[0].View().Instances("order")
				return len(at) == 1 && at[0].Node == n.Name
			}
		}
		f.Await(5*time.Second, "the home alone is offered", only(old))
		require.NoError(t, old.CheckHome("order"))

		f.Net.Cut(old.Gossip)
		<-time.After(20 * time.Second)
		restored := orderClaim("s2")
		restored.NewStore = true
		require.NoError(t, (<-claimAsync(t.Context(), next, restored)).err)
		old.SimulateStall()
		began := time.Now()
		require.NoError(t, old.CheckHome("order"), "nobody answers, and somebody has to serve")
		require.LessOrEqual(t, time.Since(began), time.Second)

		f.Net.Heal()
		old.SimulateStall()
		var taken *cluster.TakenError
		require.ErrorAs(t, old.CheckHome("order"), &taken)
		require.Equal(t, []string{"s2", "s1"}, []string{taken.Winner.StoreID, taken.Lost.StoreID})
		require.ErrorAs(t, old.CheckHome("order"), &taken, "for good")
		require.ErrorAs(t, awaitFault(f, old, time.Second), &taken)
		require.NoError(t, next.CheckHome("order"))
		f.Await(15*time.Second, "the new home alone is offered", only(next))
	})
}
