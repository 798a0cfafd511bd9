package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
)

// replica starts a node at an IP address. The node has a cluster id, and its only seed is a name with the given DNS records.
func replica(t *testing.T, f *clustertest.Fleet, ip string, records func() []string, edits ...func(*cluster.Params)) *clustertest.Node {
	t.Helper()
	n, err := f.New(func(p *cluster.Params) {
		p.Seeds, p.ID = []string{"peers.test"}, clustertest.NewID("shop")
		clustertest.At(ip + ":7946")(p)
		for _, edit := range edits {
			edit(p)
		}
	})
	require.NoError(t, err)
	n.SetLookup(func(context.Context, string) ([]string, error) {
		if found := records(); len(found) > 0 {
			return found, nil
		}
		return nil, errors.New("no such host")
	})
	require.NoError(t, n.Start(t.Context()))
	t.Cleanup(n.Crash)
	return n
}

func records(ips ...string) func() []string {
	return func() []string { return append([]string(nil), ips...) }
}

// TestIslandsMerge checks that groups of replicas, for which DNS at first listed only each other, merge soon after DNS lists all.
func TestIslandsMerge(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		ips := []string{"10.5.0.1", "10.5.0.2", "10.5.0.3", "10.5.0.4", "10.5.0.5", "10.5.0.6"}
		var complete atomic.Bool
		var nodes []*clustertest.Node
		for i, ip := range ips {
			nodes = append(nodes, replica(t, f, ip, func() []string {
				if complete.Load() {
					return records(ips...)()
				}
				return records(ips[i/3*3:][:3]...)()
			}))
		}
		f.AwaitAll(nodes, time.Second, "two islands", hasNodes(3))
		<-time.After(2 * time.Second)
		complete.Store(true)
		f.AwaitAll(nodes, 2*time.Second, "one cluster", hasNodes(6))
	})
}

// TestEveryAddressOfANameIsTried checks that a node finds the one good address of a seed among silent addresses and those of another
// cluster.
func TestEveryAddressOfANameIsTried(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		alone := func(p *cluster.Params) { p.Seeds = nil }
		replica(t, f, "10.5.1.1", records(), alone)
		replica(t, f, "10.5.1.2", records(), alone, func(p *cluster.Params) { p.ID = clustertest.NewID("another") })
		ips := []string{"10.5.1.1", "10.5.1.2"}
		var silent []string
		for i := range 28 {
			ips = append(ips, fmt.Sprintf("10.5.2.%d", i+1))
			silent = append(silent, ips[len(ips)-1]+":7946")
		}
		f.Net.Cut(silent...)
		for i := range 5 {
			n := replica(t, f, fmt.Sprintf("10.5.3.%d", i+1), records(ips...))
			f.Await(100*time.Millisecond, "joined", n.Joined)
		}
	})
}

// TestAwaitMembersWithoutPeers checks in which cases a node with shared modules starts without the response of a peer.
func TestAwaitMembersWithoutPeers(t *testing.T) {
	for name, c := range map[string]struct {
		records []string
		wait    time.Duration
	}{
		"only itself":     {[]string{"10.5.0.1"}, 0},
		"no records":      {nil, 0},
		"another is down": {[]string{"10.5.0.1", "10.5.0.2"}, cluster.ClaimTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
				began := time.Now()
				require.NoError(t, replica(t, f, "10.5.0.1", records(c.records...)).AwaitMembers(t.Context()))
				require.InDelta(t, c.wait, time.Since(began), float64(time.Second))
			})
		})
	}
}

// TestStartAlone checks that a new store needs Params.StartAlone to become a home without peers, and that the setting never overrides
// a peer.
func TestStartAlone(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.ErrorIs(t, (<-claimAsync(ctx, replica(t, f, "10.5.0.9", records("10.5.0.9")), orderClaim("s0"))).err, context.DeadlineExceeded)

		alone, both := func(p *cluster.Params) { p.StartAlone = true }, records("10.5.0.1", "10.5.0.2")
		got := <-claimAsync(t.Context(), replica(t, f, "10.5.0.1", both, alone), orderClaim("s1"))
		require.NoError(t, got.err)
		require.Less(t, got.took, time.Second)

		_, taken := errors.AsType[*cluster.TakenError]((<-claimAsync(t.Context(), replica(t, f, "10.5.0.2", both, alone), orderClaim("s2"))).err)
		require.True(t, taken)
	})
}
