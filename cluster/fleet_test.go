package cluster_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
	"holon/transport/runtime/testkit/testenv"
)

// hasNodes returns a condition that is true for a view with n nodes and a cluster id.
func hasNodes(n int) func(*cluster.View) bool {
	return func(v *cluster.View) bool { return len(v.Nodes) == n && v.Cluster != "" }
}

// fullViewTimeout is how long all nodes of a fleet may take to see each other. A node that has missed a broadcast catches up in its
// next push/pull, which happens every ten seconds.
const fullViewTimeout = 20 * time.Second

// A node that has become ready must not list itself as starting, however soon it is asked.
func TestOwnViewHasNewStateAtOnce(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		n := f.Start(1)[0]
		for _, state := range []cluster.State{cluster.Draining, cluster.Ready} {
			n.SetState(state)
			require.Equal(t, state, n.View().Self.State)
		}
	})
}

// TestFleet checks how quickly all nodes of a fleet notice a change of one node.
func TestFleet(t *testing.T) {
	for _, size := range []int{5, 30, 100} {
		t.Run(strconv.Itoa(size)+" nodes", func(t *testing.T) {
			if size > 30 {
				testenv.Deep(t)
			}
			start := time.Now()
			clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) { testFleet(t, f, size) })
			t.Logf("real time %s", time.Since(start).Round(time.Millisecond))
		})
	}
}

func testFleet(t *testing.T, f *clustertest.Fleet, size int) {
	nodes := f.Start(size)
	t.Logf("full view      %s", f.AwaitAll(nodes, fullViewTimeout, "full view", hasNodes(size)))

	t.Logf("views until then, of the first node: %d", nodes[0].View().Version)
	start := time.Now()
	for _, n := range nodes {
		require.NoError(t, n.Announce(t.Context()))
	}
	t.Logf("all announced  %s later", time.Since(start))
	<-time.After(10 * time.Second) // let the queued broadcasts drain

	changed := nodes[size/2]
	changed.SetState(cluster.Ready)
	require.NoError(t, changed.SetModule("work", cluster.Ready))
	took := f.AwaitAll(nodes, 3*time.Second, "change seen", func(v *cluster.View) bool { return len(v.Instances("work")) == 1 })
	t.Logf("change         %s", took)
	require.NoError(t, changed.Announce(t.Context()))

	leaver := nodes[size-1]
	start = time.Now()
	left := make(chan error, 1)
	go func() { left <- leaver.Leave(t.Context()) }()
	nodes = nodes[:size-1]
	t.Logf("leave          %s", f.AwaitAll(nodes, 3*time.Second, "leave seen", hasNodes(size-1)))
	require.NoError(t, <-left)
	t.Logf("leave returned %s", time.Since(start))

	nodes[size-2].Crash()
	nodes = nodes[:size-2]
	t.Logf("crash          %s", f.AwaitAll(nodes, 20*time.Second, "crash seen", hasNodes(size-2)))
}

func TestPartitionHeals(t *testing.T) {
	testenv.Slow(t)
	for _, size := range []int{2, 6, 30} {
		clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
			nodes := f.Start(size)
			f.AwaitAll(nodes, fullViewTimeout, "full view", hasNodes(size))
			var side []string
			for _, n := range nodes[size/2:] {
				side = append(side, n.Gossip)
			}
			f.Net.Cut(side...)
			f.AwaitAll(nodes[:size/2], 20*time.Second, "one side alone", hasNodes(size/2))
			f.AwaitAll(nodes[size/2:], 20*time.Second, "other side alone", hasNodes(size-size/2))
			<-time.After(time.Minute)
			f.Net.Heal()
			took := f.AwaitAll(nodes, 13*time.Second, "healed", hasNodes(size))
			t.Logf("%d nodes healed in %s", size, took)
			require.LessOrEqual(t, took, 12500*time.Millisecond)
		})
	}
}
