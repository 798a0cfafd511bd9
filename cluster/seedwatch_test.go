package cluster_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
	"holon/transport/runtime/testkit/testenv"
)

func withoutSeeds(p *cluster.Params) { p.Seeds = nil }

// TestReturningSeedIsFound checks that a first node which remembers no peer is found within a second of its restart.
func TestReturningSeedIsFound(t *testing.T) {
	testenv.Slow(t)
	const oldIP = "10.5.0.1"
	for how, stop := range map[string]func(*clustertest.Fleet, *clustertest.Node){
		"still a member": func(_ *clustertest.Fleet, n *clustertest.Node) { n.Crash() },
		"left":           func(_ *clustertest.Fleet, n *clustertest.Node) { n.MustLeave() },
		"declared dead": func(f *clustertest.Fleet, n *clustertest.Node) {
			n.Crash()
			f.Net.Cut(n.Gossip) // dials time out, as for a deleted container
			<-time.After(2 * time.Minute)
			f.Net.Heal()
		},
	} {
		for _, back := range []struct{ name, ip string }{{"first", oldIP}, {"renamed", oldIP}, {"first", "10.5.0.9"}} {
			t.Run(fmt.Sprintf("%s, back as %s at %s", how, back.name, back.ip), func(t *testing.T) {
				clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
					var ip atomic.Pointer[string]
					ip.Store(new(oldIP))
					first := replica(t, f, oldIP, records(), withoutSeeds, func(p *cluster.Params) { p.Node = "first" })
					peer := replica(t, f, "10.5.0.2", func() []string { return []string{*ip.Load()} })
					<-time.After(6 * time.Minute)

					stop(f, first)
					ip.Store(&back.ip)
					first = replica(t, f, back.ip, records(), withoutSeeds, func(p *cluster.Params) { p.Node = back.name })
					f.Await(time.Second, "the first node sees its peer", func() bool {
						_, found := first.View().Node(peer.Name)
						return found && first.Joined()
					})
				})
			})
		}
	}
}

// TestSeedIsRarelyDialed checks the cost of a seed that is healthy or long dead. It counts lookups, because one precedes each dial.
func TestSeedIsRarelyDialed(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		var lookups atomic.Int32
		first := replica(t, f, "10.5.0.1", records(), withoutSeeds)
		replica(t, f, "10.5.0.2", func() []string { lookups.Add(1); return []string{"10.5.0.1"} })
		lookupsPerMinute := func() int {
			<-time.After(6 * time.Minute)
			lookups.Store(0)
			<-time.After(time.Minute)
			return int(lookups.Load())
		}
		require.LessOrEqual(t, lookupsPerMinute(), 8)
		first.Crash()
		require.LessOrEqual(t, lookupsPerMinute(), 15)
	})
}
