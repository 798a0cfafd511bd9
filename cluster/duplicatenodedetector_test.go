package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cluster/runtime/clustertest"
)

func named(name string) func(*cluster.Params) {
	return func(p *cluster.Params) { p.Node = name }
}

func awaitFault(f *clustertest.Fleet, n *clustertest.Node, within time.Duration) (err error) {
	f.Await(within, "a fault", func() bool {
		select {
		case err = <-n.Fault():
			return true
		default:
			return false
		}
	})
	return err
}

func requireNoFault(t *testing.T, nodes ...*clustertest.Node) {
	t.Helper()
	for _, n := range nodes {
		select {
		case err := <-n.Fault():
			require.NoError(t, err, n.Name)
		default:
		}
	}
}

// TestDuplicateNodeExits checks that the newer of two live nodes with one name exits, and never appears in the views of peers.
func TestDuplicateNodeExits(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(3)
		f.AwaitAll(f.Nodes, 5*time.Second, "three", hasNodes(3))
		old := f.Nodes[1]
		double := f.Add(named(old.Name))
		err := awaitFault(f, double, 5*time.Second)
		require.Equal(t, &cluster.DuplicateNodeError{Node: old.Name, Boot: old.Boot, Addr: old.Addr}, err)
		require.ErrorContains(t, err, old.Addr)
		n, ok := f.Nodes[0].View().Node(old.Name)
		require.True(t, ok)
		require.Equal(t, old.Boot, n.Boot)
		double.MustLeave()
		<-time.After(30 * time.Second)
		requireNoFault(t, f.Nodes[:3]...)
		f.AwaitAll(f.Nodes[:3], time.Second, "still three", hasNodes(3))
	})
}

// TestRestartSupersedes checks that a node which restarts at another address after a crash replaces its old run at once, before gossip
// detects the crash.
func TestRestartSupersedes(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(5)
		f.AwaitAll(f.Nodes, 5*time.Second, "five", hasNodes(5))
		old := f.Nodes[2]
		old.Crash()
		again := f.Add(named(old.Name))
		rest := []*clustertest.Node{f.Nodes[0], f.Nodes[1], f.Nodes[3], f.Nodes[4], again}
		took := f.AwaitAll(rest, 12*time.Second, "new run seen", func(v *cluster.View) bool {
			n, ok := v.Node(old.Name)
			return ok && n.Boot == again.Boot && len(v.Nodes) == 5
		})
		t.Logf("replaced after %s", took)
		<-time.After(30 * time.Second)
		requireNoFault(t, rest...)
		f.AwaitAll(rest, time.Second, "five", hasNodes(5))
	})
}

// TestClockWentBack checks that a run with a lower boot id than its predecessor still gets the name, once gossip has declared the
// predecessor dead.
func TestClockWentBack(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		early := clustertest.Boot()
		f.Start(3)
		f.AwaitAll(f.Nodes, 5*time.Second, "three", hasNodes(3))
		old := f.Nodes[1]
		old.Crash()
		again := f.Add(func(p *cluster.Params) { p.Node, p.Boot = old.Name, early })
		rest := []*clustertest.Node{f.Nodes[0], f.Nodes[2], again}
		f.AwaitAll(rest, 15*time.Second, "new run seen", func(v *cluster.View) bool {
			n, ok := v.Node(old.Name)
			return ok && n.Boot == again.Boot
		})
		<-time.After(20 * time.Second)
		requireNoFault(t, rest...)
	})
}

// TestDuplicatesStartTogether checks that exactly one node exits if two with the same name start together.
func TestDuplicatesStartTogether(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(2)
		a, b := f.Add(named("twin")), f.Add(named("twin"))
		faults := 0
		f.Await(20*time.Second, "a fault", func() bool {
			for _, n := range []*clustertest.Node{a, b} {
				select {
				case err := <-n.Fault():
					require.Error(t, err)
					faults++
					n.Crash()
				default:
				}
			}
			return faults > 0
		})
		<-time.After(30 * time.Second)
		requireNoFault(t, a, b)
		require.Equal(t, 1, faults)
		f.AwaitAll(f.Nodes[:2], time.Second, "one twin", hasNodes(3))
	})
}

// TestProbeThatPanics checks that a panic in a probe counts as no response, and does not crash the node.
func TestProbeThatPanics(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(2)
		old := f.Nodes[1]
		f.AwaitAll(f.Nodes, 5*time.Second, "two", hasNodes(2))
		old.Crash()
		again := f.Add(func(p *cluster.Params) {
			p.Node, p.Probe = old.Name, func(context.Context, string, string, string) bool { panic("probe") }
		})
		f.AwaitAll([]*clustertest.Node{f.Nodes[0]}, 12*time.Second, "new run", func(v *cluster.View) bool {
			n, ok := v.Node(old.Name)
			return ok && n.Boot == again.Boot
		})
	})
}

// TestWokenNodeIsSuperseded checks that a node which was suspended while its successor started exits when it resumes.
func TestWokenNodeIsSuperseded(t *testing.T) {
	clustertest.Run(t, func(t *testing.T, f *clustertest.Fleet) {
		f.Start(4)
		f.AwaitAll(f.Nodes, 5*time.Second, "four", hasNodes(4))
		old := f.Nodes[3]
		f.Net.Cut(old.Gossip)
		f.Net.SetProbeResponder(old.Addr, "") // suspended
		again := f.Add(named(old.Name))
		rest := []*clustertest.Node{f.Nodes[0], f.Nodes[1], f.Nodes[2], again}
		f.AwaitAll(rest, 20*time.Second, "successor", func(v *cluster.View) bool {
			n, _ := v.Node(old.Name)
			return n.Boot == again.Boot
		})
		<-time.After(3 * time.Second) // the successor probes the old run twice before it claims the name
		f.Net.SetProbeResponder(old.Addr, old.Name+"~"+old.Boot)
		f.Net.Heal()
		err := awaitFault(f, old, 13*time.Second)
		require.Equal(t, &cluster.SupersededError{Node: old.Name, Boot: again.Boot, Addr: again.Addr}, err)
		requireNoFault(t, rest...)
	})
}
