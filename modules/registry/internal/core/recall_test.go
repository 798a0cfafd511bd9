package core_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/registry"
	"holon/transport/status"
)

// gateway follows node a of a fleet.
type gateway struct {
	registry.Service
	fleet *fleet
	mu    sync.Mutex
	ids   map[string]bool
	// cut is true while the gateway can reach no registry node.
	cut atomic.Bool
}

// follow runs a gateway until the test ends.
func (f *fleet) follow() *gateway {
	g := &gateway{fleet: f, ids: map[string]bool{}}
	var group sync.WaitGroup
	group.Go(func() { (&registry.Follower{Service: g, Told: g.applyChanges}).Run(f.t.Context()) })
	f.t.Cleanup(group.Wait)
	return g
}

// lease registers an instance of the shop.
func (f *fleet) lease(node, id string, ttl int) registry.Lease {
	l, err := f.core(node).Put(admin(f.t), registry.PutRequest{Service: "shop", ID: id, Registration: registry.Registration{Address: "127.0.0.1:1", TTL: ttl}})
	require.NoError(f.t, err)
	return l
}

func (g *gateway) Changes(ctx context.Context, r registry.ChangesRequest) (registry.ChangesReply, error) {
	if c := g.fleet.core("a"); c != nil && !g.cut.Load() {
		return c.Changes(ctx, r)
	}
	return registry.ChangesReply{}, errUnreachable
}

func (g *gateway) ChangesAt(ctx context.Context, _ string, r registry.ChangesRequest) (registry.ChangesReply, error) {
	return g.Changes(ctx, r)
}

func (g *gateway) applyChanges(changes []registry.Change, _ bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range changes {
		if g.ids[c.ID] = true; c.Instance == nil {
			delete(g.ids, c.ID)
		}
	}
}

// requireAgreement waits, and requires that the gateway and the registry nodes then have the same instances.
func (g *gateway) requireAgreement(t *testing.T, after time.Duration, want int, nodes ...string) {
	t.Helper()
	<-time.After(after)
	g.mu.Lock()
	defer g.mu.Unlock()
	require.Len(t, g.ids, want)
	for _, node := range nodes {
		reply, err := g.fleet.core(node).List(t.Context(), registry.ListRequest{})
		require.NoError(t, err)
		listed := map[string]bool{}
		for _, s := range reply.Services {
			for _, i := range s.Instances {
				listed[i.ID] = true
			}
		}
		require.Equal(t, g.ids, listed, node)
	}
}

func TestReadersAgreeAfterARestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const leases = 120 // More than one Recall holds, and enough for the guard.
		f := newFleet(t)
		defer f.stopAll()
		f.start("a", "1")
		for i := range leases {
			f.lease("a", fmt.Sprint(i), 900)
		}
		g := f.follow()
		g.requireAgreement(t, time.Second, leases, "a")

		f.stopAll()
		f.start("a", "2")
		f.start("b", "2")
		g.requireAgreement(t, 3*time.Second, leases, "a", "b")
		g.requireAgreement(t, 57*time.Second, leases, "a", "b")
		f.start("c", "2")
		_, err := f.core("c").Drop(admin(t), registry.DropRequest{Service: "shop", ID: "0"})
		require.NoError(t, err)
		g.requireAgreement(t, 540*time.Second, leases-1, "a", "b", "c")

		f.stopAll() // At 600 s. Another restart must not extend any lease.
		f.start("a", "3")
		f.start("b", "3")
		g.requireAgreement(t, 100*time.Second, leases-1, "a", "b")
		_, err = f.core("b").Beat(admin(t), registry.BeatRequest{Service: "shop", ID: "1"})
		modulestest.Refused(t, err, status.NotFound, "unknown_lease") // Otherwise the lease's check and owner would stay lost.
		require.True(t, f.lease("b", "1", 900).Created)
		g.requireAgreement(t, 190*time.Second, leases-1, "a", "b")
		g.requireAgreement(t, 15*time.Second, 1, "a", "b")
		require.NotContains(t, f.logged(), "GUARD")
	})
}

func TestGatewayThatWasCutOffBringsNothingBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		f.start("a", "1")
		f.lease("a", "1", 900)
		g, late := f.follow(), f.follow()
		late.requireAgreement(t, time.Second, 1, "a")
		late.cut.Store(true)
		advanceTime(time.Minute)
		_, err := f.core("a").Drop(admin(t), registry.DropRequest{Service: "shop", ID: "1"})
		require.NoError(t, err)
		g.requireAgreement(t, time.Second, 0, "a")
		f.stopAll()
		f.start("a", "2")
		advanceTime(time.Minute)
		late.cut.Store(false)
		g.requireAgreement(t, 10*time.Second, 0, "a")
	})
}

func TestGatewaysDoNotKeepALeaseAliveInTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		f.start("a", "1")
		f.lease("a", "1", 900)
		first := f.follow()
		first.requireAgreement(t, time.Second, 1, "a")
		f.stopAll()
		f.start("a", "2")
		advanceTime(10 * time.Second)
		second := f.follow() // This gateway has the lease only as a recalled one.
		second.requireAgreement(t, 590*time.Second, 1, "a")
		first.cut.Store(true)
		f.stopAll()
		f.start("a", "3")
		second.requireAgreement(t, 290*time.Second, 1, "a")
		second.requireAgreement(t, 15*time.Second, 0, "a")
	})
}

// A node that starts without reaching the others gets a Recall of leases that those still have.
func TestRecallDoesNotRenew(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		a := f.start("a", "1")
		f.lease("a", "1", 900)
		advanceTime(800 * time.Second)
		copied := registry.Record{Service: "shop", ID: "1", Left: 900 * time.Second, Registration: registry.Registration{Address: "127.0.0.1:1", TTL: 900}}
		_, err := a.Sync(t.Context(), registry.SyncRequest{Records: []registry.Record{copied}})
		require.NoError(t, err)
		advanceTime(105 * time.Second)
		require.Empty(t, countByState(t, a))
	})
}

func TestShortLeasesStayWhileTheRegistryLearns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		f.start("a", "1")
		f.lease("a", "1", 10)
		g := f.follow()
		g.requireAgreement(t, time.Second, 1, "a")
		f.stopAll()
		f.start("a", "2")
		g.requireAgreement(t, 28*time.Second, 1)
		g.requireAgreement(t, 5*time.Second, 0, "a")
	})
}
