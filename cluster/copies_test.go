package cluster_test

import (
	"context"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
)

// fakeStore holds the values that a real store saves about its home.
type fakeStore struct {
	kept  cluster.Home
	marks []string
}

func (d *fakeStore) claim(store string) cluster.Claim {
	c := orderClaim(store)
	c.Settled, c.Marks = d.kept.Settled, d.marks
	c.Keep = d.keep
	return c
}

func (d *fakeStore) keep(_ context.Context, h cluster.Home) error {
	d.kept, d.marks = h, append(slices.Clone(d.marks), h.Mark)
	return nil
}

// TestOldCopyIsRefused checks that, of two copies of a store, only the one that was used last is accepted, whether or not it is the
// original.
func TestOldCopyIsRefused(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(3)
		var original fakeStore
		require.NoError(t, (<-claimAsync(t.Context(), f.Nodes[1], original.claim("s1"))).err)
		copied := original
		f.Nodes[1].MustLeave()

		require.NoError(t, (<-claimAsync(t.Context(), f.Nodes[2], copied.claim("s1"))).err, "it was moved to another node")
		f.Nodes[2].MustLeave()
		back := f.Add(named(f.Nodes[1].Name))
		got := <-claimAsync(t.Context(), back, original.claim("s1"))
		var old *cluster.OldStoreError
		require.ErrorAs(t, got.err, &old)
		require.Equal(t, copied.kept, old.Known)
		require.ErrorContains(t, got.err, f.Nodes[2].Name)

		anyway := original.claim("s1")
		anyway.NewStore = true
		require.NoError(t, (<-claimAsync(t.Context(), back, anyway)).err, "it was told to")
		back.MustLeave()
		again := f.Add(named(f.Nodes[2].Name))
		require.ErrorAs(t, (<-claimAsync(t.Context(), again, copied.claim("s1"))).err, &old, "now the other is the old one")
		require.NoError(t, (<-claimAsync(t.Context(), f.Add(named(f.Nodes[1].Name)), original.claim("s1"))).err)
	})
}

// TestCopyOfARunningStore checks that a copy made while the node ran is refused once the node has closed the store, because the copy
// lacks the later writes.
func TestCopyOfARunningStore(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(3)
		var original fakeStore
		owner := f.Nodes[1]
		require.NoError(t, (<-claimAsync(t.Context(), owner, original.claim("s1"))).err)
		copied := original
		require.NoError(t, owner.Close(t.Context(), original.keep))
		owner.MustLeave()
		var old *cluster.OldStoreError
		require.ErrorAs(t, (<-claimAsync(t.Context(), f.Nodes[2], copied.claim("s1"))).err, &old)
		again := f.Add(named(owner.Name))
		require.NoError(t, (<-claimAsync(t.Context(), again, original.claim("s1"))).err)

		full := errors.New("no space left")
		require.ErrorIs(t, again.Close(t.Context(), func(context.Context, cluster.Home) error { return full }), full)
		require.NoError(t, again.Close(t.Context(), original.keep), "it is no home any more")
		again.MustLeave()
		require.NoError(t, (<-claimAsync(t.Context(), f.Add(named(owner.Name)), original.claim("s1"))).err)
	})
}

// TestCrashBetweenSavingAndDeclaring checks that a store with a mark that no peer has received is not an old copy. It also checks that
// a claim fails if the store cannot save its mark.
func TestCrashBetweenSavingAndDeclaring(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(2)
		var d fakeStore
		require.NoError(t, (<-claimAsync(t.Context(), f.Nodes[1], d.claim("s1"))).err)
		full := errors.New("no space left")
		c := d.claim("s1")
		c.Keep = func(context.Context, cluster.Home) error { return full }
		require.ErrorIs(t, (<-claimAsync(t.Context(), f.Nodes[1], c)).err, full)
		require.Equal(t, d.kept, f.Nodes[1].Homes()[0])

		d.marks = append(d.marks, clustertest.Boot())
		require.NoError(t, (<-claimAsync(t.Context(), f.Nodes[1], d.claim("s1"))).err)
	})
}

// TestForgedHomes checks that a message without this cluster's id changes no home.
func TestForgedHomes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(3)
		var d fakeStore
		require.NoError(t, (<-claimAsync(t.Context(), f.Nodes[1], d.claim("s1"))).err)
		f.Await(2*time.Second, "home known to all", func() bool { return len(f.Nodes[0].Homes()) == 1 && len(f.Nodes[2].Homes()) == 1 })
		forged := d.kept
		forged.StoreID, forged.Epoch, forged.Mark, forged.Node, forged.Boot = "s0", math.MaxUint32, "m", "evil", clustertest.Boot()
		for _, n := range f.Nodes {
			n.Receive(cluster.NewHomeMessage("", "evil~"+forged.Boot, forged))
			n.Receive(cluster.NewHomeMessage("another", "evil~"+forged.Boot, forged))
		}
		<-time.After(30 * time.Second)
		requireNoFault(t, f.Nodes...)
		for _, n := range f.Nodes {
			require.Equal(t, []cluster.Home{d.kept}, n.Homes())
		}
		require.InDelta(t, 1, f.Nodes[0].Metrics().Refused("other_cluster"), 0)
	})
}

// TestHomeIsReasserted checks that a node declares its home again after a copy with the same node name was briefly the home.
func TestHomeIsReasserted(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(3)
		var d fakeStore
		owner := f.Nodes[1]
		require.NoError(t, (<-claimAsync(t.Context(), owner, d.claim("s1"))).err)
		f.Await(2*time.Second, "home known to all", func() bool { return len(f.Nodes[0].Homes()) == 1 && len(f.Nodes[2].Homes()) == 1 })
		copied := d.kept
		copied.Boot, copied.Turn, copied.Addr = clustertest.Boot(), copied.Turn+1, "10.1.9.9:7947"
		f.Nodes[2].Receive(cluster.NewHomeMessage(owner.View().Cluster, "x~"+copied.Boot, copied))
		require.Equal(t, copied.Boot, f.Nodes[2].Homes()[0].Boot, "the copy is known, until the owner has heard of it")
		f.Await(20*time.Second, "the owner known again", func() bool {
			return f.Nodes[0].Homes()[0].Boot == owner.Boot && f.Nodes[2].Homes()[0].Boot == owner.Boot
		})
		requireNoFault(t, owner)
		owner.MustLeave()
		again := f.Add(named(owner.Name))
		require.NoError(t, (<-claimAsync(t.Context(), again, d.claim("s1"))).err)
	})
}

// TestTurnDoesNotIdentifyTheNewestCopy checks that marks decide which copy is old, and not the number of runs. A copy that ran alone
// while another was in the cluster is old. A store is not old just because the cluster has counted more turns.
func TestTurnDoesNotIdentifyTheNewestCopy(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(2)
		var original fakeStore
		require.NoError(t, (<-claimAsync(t.Context(), f.Nodes[1], original.claim("s1"))).err)
		copied := original
		f.Nodes[1].MustLeave()
		second := f.Add(nil)
		require.NoError(t, (<-claimAsync(t.Context(), second, copied.claim("s1"))).err)
		second.MustLeave()
		for range 3 {
			alone := f.Add(func(p *cluster.Params) {
				p.Node, p.Seeds, p.ID = f.Nodes[1].Name, []string{"10.9.9.9"}, clustertest.NewID(f.Nodes[0].View().Cluster)
			})
			require.NoError(t, (<-claimAsync(t.Context(), alone, original.claim("s1"))).err)
			alone.MustLeave()
		}
		var old *cluster.OldStoreError
		require.ErrorAs(t, (<-claimAsync(t.Context(), f.Add(named(f.Nodes[1].Name)), original.claim("s1"))).err, &old)

		told := copied.kept
		told.Turn += 10
		f.Nodes[0].Receive(cluster.NewHomeMessage(f.Nodes[0].View().Cluster, "x~y", told))
		require.NoError(t, (<-claimAsync(t.Context(), f.Add(named(second.Name)), copied.claim("s1"))).err)
	})
}

// TestReplacedStoreWinsAgainstMemory checks that a replacement store stays the home when a node joins that remembers the old store.
func TestReplacedStoreWinsAgainstMemory(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		folder, id := t.TempDir(), clustertest.NewID("")
		first := f.Add(func(p *cluster.Params) { p.ID = id })
		member := f.Add(func(p *cluster.Params) { p.Folder = folder })
		f.AwaitAll(f.Nodes, 5*time.Second, "two", hasNodes(2))
		require.NoError(t, (<-claimAsync(t.Context(), first, orderClaim("s1"))).err)
		<-time.After(5 * time.Second)
		member.MustLeave()
		first.MustLeave()
		remembered, err := os.ReadFile(filepath.Join(folder, "homes.json"))
		require.NoError(t, err)
		require.Contains(t, string(remembered), `"s1"`)

		restored := orderClaim("s2")
		restored.NewStore = true
		again := f.Add(func(p *cluster.Params) { p.ID, p.Seeds = id, nil })
		require.NoError(t, (<-claimAsync(t.Context(), again, restored)).err)
		back := f.Add(func(p *cluster.Params) { p.Folder, p.ID, p.Seeds = folder, id, []string{again.Gossip} })
		f.Await(10*time.Second, "the new store known", func() bool { return back.Homes()[0].StoreID == "s2" })
		<-time.After(20 * time.Second)
		requireNoFault(t, again, back)
	})
}

// restoredFrom returns the claim for a store that was restored from the backup of a node.
func restoredFrom(node string) cluster.Claim {
	c := orderClaim("restored")
	c.NewStore, c.Replaces = true, func(h cluster.Home) bool { return h.Node == node }
	return c
}

// TestRestoredStoreReplacesOnlyItsOwnHome checks that the backup of one node does not replace the data of another node, running or
// not.
func TestRestoredStoreReplacesOnlyItsOwnHome(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(3)
		home, restored := f.Nodes[1], f.Nodes[2]
		require.NoError(t, (<-claimAsync(t.Context(), home, orderClaim("s1"))).err)
		<-time.After(5 * time.Second)
		var taken *cluster.TakenError
		require.ErrorAs(t, (<-claimAsync(t.Context(), restored, restoredFrom("lost"))).err, &taken)
		home.MustLeave()
		<-time.After(5 * time.Second)
		var other *cluster.OtherStoreError
		require.ErrorAs(t, (<-claimAsync(t.Context(), restored, restoredFrom("lost"))).err, &other)
		require.NoError(t, (<-claimAsync(t.Context(), restored, restoredFrom(home.Name))).err)
	})
}

// TestRestoredStoreYieldsToAHomeThatHasServed restores a backup on a node that finds no peer, and lets it meet the other home later.
func TestRestoredStoreYieldsToAHomeThatHasServed(t *testing.T) {
	for _, name := range []string{
		"at its first start", "after a restart", "also to one that was once restored alone", "not if it was asked for by name",
		"not to a home that started later",
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
				folder, claim := t.TempDir(), restoredFrom("lost")
				alone := func(p *cluster.Params) {
					p.Node, p.Folder, p.ID, p.Seeds = "restored", folder, clustertest.NewID("c"), nil
				}
				startHome := func() *clustertest.Node {
					home := f.Add(func(p *cluster.Params) { p.ID, p.Seeds = clustertest.NewID("c"), nil })
					first := orderClaim("s1")
					if name == "also to one that was once restored alone" {
						first.NewStore, first.Replaces = true, claim.Replaces
					}
					require.NoError(t, (<-claimAsync(t.Context(), home, first)).err)
					<-time.After(5 * time.Second)
					return home
				}
				var home *clustertest.Node
				if name != "not to a home that started later" {
					home = startHome()
				}
				if name == "not if it was asked for by name" {
					claim.Replaces = nil
				}
				restored := f.Add(alone)
				require.NoError(t, (<-claimAsync(t.Context(), restored, claim)).err)
				<-time.After(5 * time.Second)
				if name == "after a restart" {
					restored.MustLeave()
					restored = f.Add(alone)
					require.NoError(t, (<-claimAsync(t.Context(), restored, orderClaim("restored"))).err)
				}
				if home == nil {
					home = startHome()
				}

				link := f.Add(func(p *cluster.Params) {
					p.ID, p.Seeds = clustertest.NewID("c"), []string{home.Gossip, restored.Gossip}
				})
				winner, loser := home, restored
				if strings.HasPrefix(name, "not ") {
					winner, loser = restored, home
				}
				var taken *cluster.TakenError
				require.ErrorAs(t, awaitFault(f, loser, 15*time.Second), &taken)
				<-time.After(20 * time.Second)
				requireNoFault(t, winner)
				require.Equal(t, winner.Name, link.Homes()[0].Node)
			})
		})
	}
}

// TestRestoredStoreWithDeadSeeds checks that a restored store waits no longer for dead seeds than a former home does.
func TestRestoredStoreWithDeadSeeds(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		n := f.Add(func(p *cluster.Params) { p.Seeds, p.ID = []string{"10.9.9.9"}, clustertest.NewID("c") })
		restored := orderClaim("s2")
		restored.NewStore = true
		got := <-claimAsync(t.Context(), n, restored)
		require.NoError(t, got.err)
		require.Equal(t, cluster.ClaimTimeout, got.took)
	})
}

// TestNewStoreIgnoresAPeerWithoutID checks that a store which was never a home waits for a peer that could remember another store.
func TestNewStoreIgnoresAPeerWithoutID(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		id := clustertest.NewID("known")
		blank := f.Add(func(p *cluster.Params) { p.Seeds = []string{"10.9.9.9"} })
		fresh := f.Add(func(p *cluster.Params) { p.ID, p.Seeds = id, []string{blank.Gossip} })
		claim := claimAsync(t.Context(), fresh, orderClaim("s1"))
		got := <-claim
		require.NoError(t, got.err, "the other has come into this cluster, and said so")
		f.Await(5*time.Second, "known", func() bool { return len(blank.Homes()) == 1 })
		require.Equal(t, "known", blank.View().Cluster)
	})
}

// TestCopyOfAFolderDoesNotServe checks that a node without seeds contacts its remembered peers before it claims a home. Its folder may
// be a copy whose original is still running, under any node name.
func TestCopyOfAFolderDoesNotServe(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		folder := t.TempDir()
		f.Start(1)
		id := clustertest.NewID(f.Nodes[0].View().Cluster)
		was := f.Add(func(p *cluster.Params) { p.Folder, p.ID, p.Node = folder, id, "data" })
		gone := f.Start(8)
		f.AwaitAll(f.Nodes, 5*time.Second, "ten", hasNodes(10))
		var d fakeStore
		require.NoError(t, (<-claimAsync(t.Context(), was, d.claim("s1"))).err)
		<-time.After(5 * time.Second)
		copied, copy := d, t.TempDir()
		require.NoError(t, os.CopyFS(copy, os.DirFS(folder)))
		for _, n := range gone {
			n.Crash() // only one of the remembered peers stays alive
		}
		<-time.After(30 * time.Second)

		double := f.Add(func(p *cluster.Params) { p.Folder, p.ID, p.Node, p.Seeds = copy, id, "data", nil })
		claim := claimAsync(t.Context(), double, copied.claim("s1"))
		var twin *cluster.DuplicateNodeError
		require.ErrorAs(t, awaitFault(f, double, 10*time.Second), &twin)
		double.Crash()
		require.ErrorIs(t, (<-claim).err, cluster.ErrStopped)

		other := f.Add(func(p *cluster.Params) {
			p.Folder, p.Others, p.ID, p.Node, p.Seeds = t.TempDir(), []string{copy}, id, "copy", nil
		})
		var taken *cluster.TakenError
		require.ErrorAs(t, (<-claimAsync(t.Context(), other, copied.claim("s1"))).err, &taken)
		other.Crash()
		require.Equal(t, d.kept, copied.kept, "it was no home for a moment")
		<-time.After(20 * time.Second)
		requireNoFault(t, was)
	})
}
