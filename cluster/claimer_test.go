package cluster_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
)

type claimResult struct {
	home cluster.Home
	err  error
	took time.Duration
}

// claimAsync runs ClaimHome in the background.
func claimAsync(ctx context.Context, n *clustertest.Node, claim cluster.Claim) <-chan claimResult {
	done := make(chan claimResult, 1)
	go func() {
		start := time.Now()
		h, err := n.ClaimHome(ctx, claim)
		done <- claimResult{h, err, time.Since(start)}
	}()
	return done
}

func orderClaim(store string) cluster.Claim { return cluster.Claim{Module: "order", StoreID: store} }

func TestClaimAlone(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		n := f.Start(1)[0]
		got := <-claimAsync(t.Context(), n, orderClaim("s1"))
		require.NoError(t, got.err)
		require.Zero(t, got.took, "nobody to wait for")
		require.Equal(t, n.Boot, got.home.Boot)
		require.Equal(t, []cluster.Home{got.home}, n.Homes())
	})
}

func TestClaimAgainAfterAModuleRestarts(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		n := f.Add(func(p *cluster.Params) { p.Seeds = []string{"10.9.9.9"} })
		claim := orderClaim("s1")
		claim.Settled = time.Now()
		first := <-claimAsync(t.Context(), n, claim)
		require.NoError(t, first.err)
		require.NotZero(t, first.took, "its seed does not answer")

		claim.Marks = []string{first.home.Mark}
		require.Equal(t, claimResult{home: first.home}, <-claimAsync(t.Context(), n, claim))
		claim.StoreID = "s2"
		require.ErrorAs(t, (<-claimAsync(t.Context(), n, claim)).err, new(*cluster.OtherStoreError))
	})
}

// TestClaimWaitsForAPeer checks that a store which was never a home waits for a peer's response, while a former home proceeds after 15
// s.
func TestClaimWaitsForAPeer(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		n := f.Add(func(p *cluster.Params) { p.Seeds = []string{"10.9.9.9"} })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		got := <-claimAsync(ctx, n, orderClaim("s1"))
		require.ErrorIs(t, got.err, context.DeadlineExceeded)
		require.Empty(t, n.Homes())

		was := orderClaim("s1")
		was.Settled = time.Now().Add(-time.Hour).UTC().Truncate(time.Microsecond)
		got = <-claimAsync(t.Context(), n, was)
		require.NoError(t, got.err)
		require.Equal(t, cluster.ClaimTimeout, got.took)
		require.Equal(t, was.Settled, got.home.Settled)
	})
}

// TestHomeIsTaken checks that a second home is refused while the first is alive, and that a different store is refused even
// afterwards.
func TestHomeIsTaken(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(4)
		first, second := f.Nodes[1], f.Nodes[2]
		won := <-claimAsync(t.Context(), first, orderClaim("s1"))
		require.NoError(t, won.err)
		f.Await(2*time.Second, "home known to all", func() bool { return len(f.Nodes[3].Homes()) == 1 && len(second.Homes()) == 1 })

		got := <-claimAsync(t.Context(), second, orderClaim("s2"))
		var taken *cluster.TakenError
		require.ErrorAs(t, got.err, &taken)
		require.Equal(t, won.home, taken.Winner)
		require.ErrorContains(t, got.err, first.Name)

		// A claim for the same store, for example in a shared folder, waits for the first home to stop.
		got = <-claimAsync(t.Context(), second, orderClaim("s1"))
		require.ErrorAs(t, got.err, &taken)
		require.Equal(t, cluster.ClaimTimeout, got.took)

		// A new store does not replace a live home.
		fresh := orderClaim("s2")
		fresh.NewStore = true
		got = <-claimAsync(t.Context(), second, fresh)
		require.ErrorAs(t, got.err, &taken)

		// The cluster still remembers the first store after its node is gone.
		waits := claimAsync(t.Context(), second, orderClaim("s1"))
		first.Crash()
		got = <-waits
		require.NoError(t, got.err)
		require.Equal(t, won.home.Settled, got.home.Settled, "the age of a store stays")
		t.Logf("successor settled %s after the crash", got.took)
		require.Less(t, got.took, 10*time.Second)

		third := f.Nodes[3]
		f.Await(2*time.Second, "successor known", func() bool { return third.Homes()[0].Node == second.Name })
		second.Crash()
		f.AwaitAll(f.Nodes[3:], 10*time.Second, "crash seen", hasNodes(2))
		got = <-claimAsync(t.Context(), third, orderClaim("s3"))
		var other *cluster.OtherStoreError
		require.ErrorAs(t, got.err, &other)
		require.Equal(t, "s1", other.Known.StoreID)
		require.Equal(t, second.Name, other.Known.Node)

		fresh = orderClaim("s3")
		fresh.NewStore = true
		got = <-claimAsync(t.Context(), third, fresh)
		require.NoError(t, got.err)
		require.Equal(t, uint32(time.Now().Unix()), got.home.Epoch)
		f.Await(2*time.Second, "new store known", func() bool { return f.Nodes[0].Homes()[0].StoreID == "s3" })
	})
}

// TestTwoClaimAtOnce checks that exactly one of several simultaneous first claims wins.
func TestTwoClaimAtOnce(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(10)
		f.AwaitAll(f.Nodes, 5*time.Second, "full view", hasNodes(10))
		ways := []<-chan claimResult{claimAsync(t.Context(), f.Nodes[7], orderClaim("s7")), claimAsync(t.Context(), f.Nodes[3], orderClaim("s3")), claimAsync(t.Context(), f.Nodes[5], orderClaim("s5"))}
		var won []cluster.Home
		for _, w := range ways {
			if got := <-w; got.err == nil {
				won = append(won, got.home)
			} else {
				var taken *cluster.TakenError
				require.ErrorAs(t, got.err, &taken)
			}
		}
		require.Len(t, won, 1)
		f.Await(2*time.Second, "home known", func() bool { return len(f.Nodes[0].Homes()) == 1 })
		require.Equal(t, won, f.Nodes[0].Homes())
		requireNoFault(t, f.Nodes...)
	})
}

// TestHealedPartitionKeepsTheOlderHome checks that only the younger of two homes is lost when the partition between them heals.
func TestHealedPartitionKeepsTheOlderHome(t *testing.T) {
	for _, stores := range [][2]string{{"s1", "s2"}, {"copied", "copied"}} {
		clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
			f.Start(6)
			f.AwaitAll(f.Nodes, 5*time.Second, "full view", hasNodes(6))
			var side []string
			for _, n := range f.Nodes[3:] {
				side = append(side, n.Gossip)
			}
			f.Net.Cut(side...)
			f.AwaitAll(f.Nodes, 20*time.Second, "cut", hasNodes(3))
			old := <-claimAsync(t.Context(), f.Nodes[1], orderClaim(stores[0]))
			require.NoError(t, old.err)
			young := <-claimAsync(t.Context(), f.Nodes[4], orderClaim(stores[1]))
			require.NoError(t, young.err)

			f.Net.Heal()
			var taken *cluster.TakenError
			require.ErrorAs(t, awaitFault(f, f.Nodes[4], 15*time.Second), &taken)
			require.Equal(t, f.Nodes[1].Name, taken.Winner.Node)
			f.Nodes[4].Crash()
			<-time.After(30 * time.Second)
			requireNoFault(t, f.Nodes...)
			for _, n := range []*clustertest.Node{f.Nodes[0], f.Nodes[5]} {
				require.Equal(t, f.Nodes[1].Name, n.Homes()[0].Node)
			}
		})
	}
}

// TestHomesAreRemembered checks that a node loads the last store of a module from its own disk.
func TestHomesAreRemembered(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		folder, id := t.TempDir(), clustertest.NewID("")
		keep := func(p *cluster.Params) { p.Folder, p.ID, p.Seeds, p.Node = folder, id, nil, "alone" }
		n := f.Add(keep)
		first := <-claimAsync(t.Context(), n, orderClaim("s1"))
		require.NoError(t, first.err)
		n.MustLeave()

		n = f.Add(keep)
		require.Equal(t, []cluster.Home{first.home}, n.Homes())
		got := <-claimAsync(t.Context(), n, orderClaim("s2"))
		var other *cluster.OtherStoreError
		require.ErrorAs(t, got.err, &other)
		got = <-claimAsync(t.Context(), n, orderClaim("s1"))
		require.NoError(t, got.err)
		require.Equal(t, first.home.Settled, got.home.Settled)
		n.MustLeave()

		require.NoError(t, os.WriteFile(filepath.Join(folder, "homes.json"), []byte("{"), 0o600))
		damaged, err := f.New(keep)
		require.NoError(t, err)
		require.ErrorContains(t, damaged.Start(t.Context()), "homes.json")

		require.NoError(t, os.WriteFile(filepath.Join(folder, "homes.json"), []byte(`{"format":2,"release":"0.9.0"}`), 0o600))
		older, err := f.New(keep)
		require.NoError(t, err)
		require.ErrorContains(t, older.Start(t.Context()), "homes.json: it has format 2, written by release 0.9.0")
	})
}
