package cluster_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
	"holon/transport/runtime/testkit/testenv"
)

// TestWakesAtAnyMoment suspends a home and resumes it at many different moments while another node replaces it. Either the old node
// stays the home and the other never becomes it, or the old node serves nothing more.
func TestWakesAtAnyMoment(t *testing.T) {
	testenv.Deep(t)
	for _, heir := range []struct {
		name  string
		bears bool
		claim func(*fakeStore) cluster.Claim
	}{
		{"a copy under its name", true, func(d *fakeStore) cluster.Claim { copied := *d; return copied.claim("s1") }},
		{"another node with a restored store", false, func(*fakeStore) cluster.Claim {
			restored := orderClaim("s2")
			restored.NewStore = true
			return restored
		}},
	} {
		t.Run(heir.name, func(t *testing.T) {
			stayed, replaced := 0, 0
			for after := time.Duration(0); after < 6*time.Second; after += 130 * time.Millisecond {
				clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
					f.Start(3)
					f.AwaitAll(f.Nodes, 5*time.Second, "three", hasNodes(3))
					var kept fakeStore
					old := f.Nodes[2]
					require.NoError(t, (<-claimAsync(t.Context(), old, kept.claim("s1"))).err)
					f.Await(5*time.Second, "the home is known", func() bool { return len(f.Nodes[0].Homes())+len(f.Nodes[1].Homes()) == 2 })
					f.Net.Cut(old.Gossip)
					f.Net.SetProbeResponder(old.Addr, "") // suspended
					<-time.After(10 * time.Second)
					next := f.Add(func(p *cluster.Params) {
						if heir.bears {
							p.Node = old.Name
						}
					})
					claimed := claimAsync(t.Context(), next, heir.claim(&kept))

					<-time.After(after)
					f.Net.SetProbeResponder(old.Addr, old.Name+"~"+old.Boot)
					f.Net.Heal()
					old.SimulateStall()
					holds := old.CheckHome("order")
					var failed error
					select {
					case got := <-claimed:
						failed = got.err
					case failed = <-next.Fault():
						next.MustLeave()
						<-claimed
					}
					if holds == nil {
						require.Error(t, failed, "woken after %s, both are the home", after)
						require.NoError(t, old.CheckHome("order"), after)
						stayed++
					} else {
						require.NoError(t, failed, "woken after %s, nobody is the home: %v", after, holds)
						replaced++
					}
				})
			}
			t.Logf("the woken node was still the home %d times, and replaced %d times", stayed, replaced)
			require.Positive(t, stayed)
			require.Positive(t, replaced)
		})
	}
}
