package cluster_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
	"holon/transport/runtime/peers/trust"
)

var orderModule = cluster.Module{Name: "order", Major: 1}

// homeFleet starts nodes that accept only signed homes. The first one serves order with a store.
func homeFleet(t *testing.T, f *clustertest.Fleet, size int) *fakeStore {
	t.Helper()
	a := newAuthority(t)
	for range size {
		f.Add(func(p *cluster.Params) {
			auth, err := trust.NewPeerAuth(trust.Issued(a, trust.Subject{Node: p.Node, Modules: []string{"order"}}), false)
			require.NoError(t, err)
			p.Known, p.Trust = append(p.Known, "order"), auth
		})
	}
	f.AwaitAll(f.Nodes, fullViewTimeout, "full view", hasNodes(size))
	var d fakeStore
	for _, n := range f.Nodes {
		n.SetState(cluster.Ready)
	}
	takeOverHome(t, f.Nodes[0], &d)
	<-time.After(fullViewTimeout) // let the queued broadcasts drain
	return &d
}

// takeOverHome is the target's part of a move.
func takeOverHome(t *testing.T, n *clustertest.Node, d *fakeStore) {
	t.Helper()
	require.NoError(t, n.Place(orderModule))
	require.NoError(t, (<-claimAsync(t.Context(), n, d.claim("s1"))).err)
	require.NoError(t, n.SetModule("order", cluster.Ready))
	n.PushState(t.Context())
}

// releaseHome is the source's part, up to the point of no return.
func releaseHome(t *testing.T, from, to *clustertest.Node, d *fakeStore) {
	t.Helper()
	require.NoError(t, from.PrepareHandOver(t.Context(), "order", d.keep))
	require.NoError(t, from.SetModule("order", cluster.Starting))
	from.Release(t.Context(), "order", to.Name)
}

func servedBy(n *clustertest.Node) func(*cluster.View) bool {
	return func(v *cluster.View) bool {
		in := v.Instances("order")
		return len(in) == 1 && in[0].Node == n.Name && in[0].State == cluster.Ready
	}
}

func requireNothingLost(t *testing.T, nodes ...*clustertest.Node) {
	t.Helper()
	for _, n := range nodes {
		require.Empty(t, n.Fault(), n.Name)
		require.NoError(t, n.CheckHome("order"), n.Name)
	}
}

// TestHomeMovesThereAndBack checks that all nodes follow each move without waiting for gossip. Only the copy that was handed over may
// be accepted, even by the run that had the store before.
func TestHomeMovesThereAndBack(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		d := homeFleet(t, f, 8)
		from, to := f.Nodes[0], f.Nodes[1]
		var old []fakeStore
		for range 4 {
			require.NoError(t, from.PrepareHandOver(t.Context(), "order", d.keep))
			old = append(old, *d) // the copy from an abandoned move
			require.NoError(t, (<-claimAsync(t.Context(), from, d.claim("s1"))).err)

			began := time.Now()
			releaseHome(t, from, to, d)
			<-time.After(time.Millisecond) // a node responds before it merges the state that it has received
			for _, copied := range old {
				require.ErrorAs(t, (<-claimAsync(t.Context(), to, copied.claim("s1"))).err, new(*cluster.OldStoreError))
			}
			old = append(old, *d) // the copy that stays on the source
			takeOverHome(t, to, d)
			others := slices.DeleteFunc(slices.Clone(f.Nodes), func(n *clustertest.Node) bool { return n == to })
			f.AwaitAll(others, 20*time.Millisecond, "the new home", servedBy(to))
			require.Less(t, time.Since(began), 20*time.Millisecond)

			from.Unplace("order")
			from.PushState(t.Context())
			f.AwaitAll(f.Nodes, 120*time.Millisecond, "the module to leave", func(v *cluster.View) bool {
				n, _ := v.Node(from.Name)
				_, has := n.Module("order")
				return !has
			})
			require.Error(t, from.SetModule("order", cluster.Ready))
			from, to = to, from
			<-time.After(time.Second)
		}
		require.Len(t, slices.Compact(slices.Sorted(slices.Values(d.marks))), 13, "5 tenures and 8 attempts")
		<-time.After(fullViewTimeout)
		from.SimulateStall()
		began := time.Now()
		requireNothingLost(t, f.Nodes...)
		require.Less(t, time.Since(began), time.Second, "no claim of a move is left that a home would wait for")
		f.AwaitAll(f.Nodes, 0, "the home to stay", servedBy(from))
	})
}

// TestReleasedHome checks which claims succeed after a release, and after the source has died before its release.
func TestReleasedHome(t *testing.T) {
	within := func(t *testing.T, limit time.Duration, n *clustertest.Node, claim cluster.Claim) {
		t.Helper()
		began := time.Now()
		require.NoError(t, (<-claimAsync(t.Context(), n, claim)).err)
		require.LessOrEqual(t, time.Since(began), limit)
	}
	for name, test := range map[string]func(t *testing.T, f *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore){
		"earlier releases take it for closed": func(t *testing.T, _ *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore) {
			releaseHome(t, a, b, d)
			require.True(t, strings.HasSuffix(a.Homes()[0].Mark, ".closed"))
		},
		"the target restarts before it has settled": func(t *testing.T, f *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore) {
			releaseHome(t, a, b, d)
			b.Crash()
			within(t, 900*time.Millisecond, f.Add(named(b.Name)), d.claim("s1")) // less than ClaimDelay
		},
		"the store could not be marked": func(t *testing.T, _ *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore) {
			a.Release(t.Context(), "order", b.Name)
			within(t, 10*time.Millisecond, b, d.claim("s1"))
		},
		"a store that was replaced after an attempt": func(t *testing.T, _ *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore) {
			require.NoError(t, a.PrepareHandOver(t.Context(), "order", d.keep))
			var restored fakeStore
			claim := restored.claim("s2")
			claim.NewStore = true
			within(t, 2*time.Second, a, claim)
			<-time.After(fullViewTimeout)
			a.Release(t.Context(), "order", b.Name)
			within(t, 10*time.Millisecond, b, restored.claim("s2"))
		},
		"the target never settles and gives it back": func(t *testing.T, _ *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore) {
			releaseHome(t, a, b, d)
			give := *d
			require.NoError(t, b.PrepareHandOver(t.Context(), "order", d.keep))
			require.Equal(t, give, *d)
			b.Release(t.Context(), "order", a.Name)
			within(t, 0, a, d.claim("s1"))
		},
		"a restore takes its place": func(t *testing.T, f *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore) {
			releaseHome(t, a, b, d)
			b.Crash()
			require.ErrorAs(t, (<-claimAsync(t.Context(), a, orderClaim("s2"))).err, new(*cluster.OtherStoreError))
			restored := orderClaim("s2")
			restored.NewStore = true
			within(t, 2*time.Second, f.Nodes[2], restored)
		},
		"the source dies before it has released": func(t *testing.T, _ *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore) {
			require.NoError(t, a.PrepareHandOver(t.Context(), "order", d.keep))
			a.Crash()
			within(t, 10*time.Second, b, d.claim("s1"))
		},
		"a marked store is not released": func(t *testing.T, _ *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore) {
			require.NoError(t, a.PrepareHandOver(t.Context(), "order", d.keep))
			require.ErrorAs(t, (<-claimAsync(t.Context(), b, d.claim("s1"))).err, new(*cluster.TakenError))
		},
		"the source is cut off as it releases": func(t *testing.T, f *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore) {
			f.Net.Cut(a.Gossip)
			began := time.Now()
			releaseHome(t, a, b, d)
			require.LessOrEqual(t, time.Since(began), 110*time.Millisecond)
			takeOverHome(t, b, d)
			f.Net.Heal()
			f.AwaitAll(f.Nodes, 30*time.Second, "one home", servedBy(b))
		},
		"a third node is cut off": func(t *testing.T, f *clustertest.Fleet, a, b *clustertest.Node, d *fakeStore) {
			f.Net.Cut(f.Nodes[2].Gossip)
			began := time.Now()
			releaseHome(t, a, b, d)
			takeOverHome(t, b, d)
			require.LessOrEqual(t, time.Since(began), 110*time.Millisecond)
			<-time.After(time.Minute)
			f.Net.Heal()
			f.AwaitAll(f.Nodes, 30*time.Second, "one home", servedBy(b))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
				d := homeFleet(t, f, 3)
				test(t, f, f.Nodes[0], f.Nodes[1], d)
				<-time.After(fullViewTimeout)
				requireNothingLost(t, f.Nodes...)
			})
		})
	}
}

// TestForcedHomeWins checks that a target behind a partition yields to a source that was forced to take the module back.
func TestForcedHomeWins(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		d := homeFleet(t, f, 3)
		a, b := f.Nodes[0], f.Nodes[1]
		releaseHome(t, a, b, d)
		f.Net.Cut(b.Gossip)
		takeOverHome(t, b, d)
		forced := orderClaim("s2")
		forced.NewStore = true
		require.NoError(t, (<-claimAsync(t.Context(), a, forced)).err)
		f.Net.Heal()
		f.Await(30*time.Second, "the target to yield", func() bool { return b.CheckHome("order") != nil })
		requireNothingLost(t, a)
	})
}

// TestPlaceBeyondTheMetadata places and removes modules on a node whose modules do not all fit into its metadata. No other module may
// ever be missing or appear twice.
func TestPlaceBeyondTheMetadata(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		var names []string
		for i := range 200 {
			names = append(names, fmt.Sprintf("m%03d", i))
		}
		knows := func(p *cluster.Params) { p.Known = append(p.Known, names...) }
		big, other := f.Add(knows), f.Add(knows)
		f.AwaitAll(f.Nodes, fullViewTimeout, "full view", hasNodes(2))
		shows := func(want ...string) {
			t.Helper()
			big.PushState(t.Context())
			<-time.After(70 * time.Millisecond)
			for _, n := range []*clustertest.Node{big, other} {
				var got []string
				seen, _ := n.View().Node(big.Name)
				for _, m := range seen.Modules {
					got = append(got, m.Name)
				}
				require.Equal(t, append(slices.Clone(want), "work"), got)
			}
		}
		for _, name := range append(names, names[0]) {
			require.NoError(t, big.Place(cluster.Module{Name: name}))
		}
		shows(names...)
		for _, name := range slices.Concat(names[:1], names[150:]) { // the last page is empty then
			big.Unplace(name)
		}
		shows(names[1:150]...)
		require.NoError(t, big.Place(cluster.Module{Name: names[0]}))
		shows(names[:150]...)
		require.ErrorContains(t, big.Place(cluster.Module{Name: "odd", Major: 256}), "major version")
	})
}
