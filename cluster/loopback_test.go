package cluster_test

import (
	"bytes"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
)

// TestLoopbackOfAnotherMachine checks that a peer which announces loopback becomes a member and a home only if it responds at that
// address.
func TestLoopbackOfAnotherMachine(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		public := f.Start(2)
		far, err := f.New(func(p *cluster.Params) { p.Addr = "127.0.0.1:7947" })
		require.NoError(t, err)
		require.NoError(t, far.Start(t.Context())) // not Add, which would make the node respond to probes
		defer far.Crash()
		require.NoError(t, (<-claimAsync(t.Context(), far, orderClaim("s1"))).err)
		<-time.After(30 * time.Second)
		for _, n := range public {
			require.Len(t, n.View().Nodes, 2)
			require.Empty(t, n.Homes())
		}
		require.Positive(t, public[0].Metrics().Refused("loopback"))
		far.Crash()

		near := f.Add(func(p *cluster.Params) { p.Addr = "127.0.0.1:7957" })
		f.AwaitAll(public, 2*time.Second, "the node of this machine", hasNodes(3))
		require.NoError(t, (<-claimAsync(t.Context(), near, orderClaim("s2"))).err)
		f.Await(2*time.Second, "its home", func() bool { return len(public[1].Homes()) == 1 })
	})
}

// TestNoRefusalBeforeANodeHasAnID checks that a node without a cluster id does not report messages as coming from another cluster.
func TestNoRefusalBeforeANodeHasAnID(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		var log bytes.Buffer
		n := f.Add(func(p *cluster.Params) {
			p.Seeds, p.Log = []string{"10.9.9.9"}, slog.New(slog.NewTextHandler(&log, nil))
		})
		n.Receive(cluster.NewHomeMessage("shop", cluster.GossipName("other", clustertest.Boot())))
		n.Crash()
		require.NotContains(t, log.String(), "refused a node")
		require.False(t, n.Joined())
	})
}
