package core_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/core"
	"holon/modules/registry/internal/lease"
	"holon/modules/registry/runtime/registryadmin"
	"holon/transport/contract"
)

func advanceTime(d time.Duration) { <-time.After(d) }

// TestStartLearns checks that a node has loaded the others' leases before it is ready, and does not report that it is learning.
func TestStartLearns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		a := f.start("a", "1")
		require.True(t, a.State().Learning, "nobody was there")
		put(t, a, numbers(600)...)
		advanceTime(31 * time.Second / 2)
		put(t, a, numbers(600)...)
		advanceTime(31 * time.Second / 2)
		require.False(t, a.State().Learning, "after a TTL it has heard of everybody")

		began := time.Now()
		b := f.start("b", "1")
		require.Zero(t, time.Since(began))
		require.Equal(t, map[string]int{"ready": 600}, countByState(t, b))
		require.False(t, b.State().Learning)
		reply, err := b.Changes(t.Context(), registry.ChangesRequest{})
		require.NoError(t, err)
		require.Equal(t, 31, reply.Hears, "what a knows of longer leases, it does not know better")
		c := f.start("c", "1")
		put(t, c, 1000)
		advanceTime(time.Second)
		f.stop("c")
		require.Equal(t, 601, countByState(t, f.start("c", "2"))["ready"])
		for _, name := range []string{"a", "b", "c"} {
			require.Equal(t, 601, countByState(t, f.core(name))["ready"], name)
		}
	})
}

// TestCoverageBecomesComplete checks that a node reports having all leases once the longest TTL has passed.
func TestCoverageBecomesComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		a := f.start("a", "1")
		coverageSeconds := func() int {
			reply, err := a.Changes(t.Context(), registry.ChangesRequest{})
			require.NoError(t, err)
			return reply.Hears
		}
		require.Equal(t, 1, coverageSeconds())
		advanceTime((registry.MaxTTL - 1) * time.Second)
		require.Equal(t, registry.MaxTTL-1, coverageSeconds())
		advanceTime(time.Second)
		require.Zero(t, coverageSeconds())
	})
}

// TestLearningFromLearningNode checks that a node stays learning if it has loaded from a node that is learning itself.
func TestLearningFromLearningNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		a := f.start("a", "1")
		put(t, a, 1)
		began := time.Now()
		b := f.start("b", "1")
		require.Less(t, time.Since(began), 100*time.Millisecond, "there is nothing to wait for")
		require.True(t, b.State().Learning)
		advanceTime(time.Second)
		require.Equal(t, map[string]int{"ready": 1}, countByState(t, b), "what there is to know, it is told")
		reply, err := b.Changes(t.Context(), registry.ChangesRequest{})
		require.NoError(t, err)
		require.True(t, reply.Learning)
		require.Len(t, reply.Changes, 1)
		advanceTime(31 * time.Second)
		require.False(t, b.State().Learning)
	})
}

// TestStartDoesNotWaitForEver checks that a node which finds no peer starts after a timeout, and reports that it is learning.
func TestStartDoesNotWaitForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		f.seeking = true
		began := time.Now()
		a := f.start("a", "1")
		require.Equal(t, 2*time.Second, time.Since(began))
		require.True(t, a.State().Learning)
	})
}

// TestGuardHolds lets a thousand leases fall silent at once. All must stay, an error must be logged, and Release must remove them.
func TestGuardHolds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		a := f.start("a", "1")
		b := f.start("b", "1")
		for i := range 1000 {
			put(t, a, i)
			advanceTime(10 * time.Millisecond)
		}
		for range 100 {
			advanceTime(time.Second)
			for _, c := range []map[string]int{countByState(t, a), countByState(t, b)} {
				require.Equal(t, 1000, c["ready"]+c["overdue"])
			}
		}
		require.Equal(t, map[string]int{"overdue": 1000}, countByState(t, a))
		require.True(t, a.State().Guard)
		require.Contains(t, f.logged(), "level=ERROR")
		require.Contains(t, f.logged(), "REGISTRY GUARD HOLDS")

		mark, err := b.Changes(t.Context(), registry.ChangesRequest{})
		require.NoError(t, err)
		require.True(t, mark.More)
		put(t, a, 7)
		advanceTime(time.Second)
		require.Equal(t, map[string]int{"overdue": 999, "ready": 1}, countByState(t, b))
		require.Equal(t, registryadmin.Released{Ended: map[string]int{"a": 999, "b": 999}, Unasked: map[string]string{}}, a.Release(t.Context()))
		require.Contains(t, f.logged(), "registry guard has ended")
		advanceTime(time.Second)
		for _, at := range []*core.Core{a, b} {
			require.Equal(t, map[string]int{"ready": 1}, countByState(t, at))
			require.False(t, at.State().Guard)
		}
	})
}

// TestModulesComeAndGo checks that changes from gossip soon appear in lists and in Changes.
func TestModulesComeAndGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		f.set("user", module("n~1"))
		a := f.start("a", "1")
		mark, err := a.Changes(t.Context(), registry.ChangesRequest{})
		require.NoError(t, err)
		require.Len(t, mark.Changes, 1)
		next := func() []registry.Change {
			began := time.Now()
			mark, err = a.Changes(t.Context(), registry.ChangesRequest{Boot: mark.Boot, Seq: mark.Seq, Wait: 5000})
			require.NoError(t, err)
			require.False(t, mark.Snapshot)
			require.LessOrEqual(t, time.Since(began), 100*time.Millisecond)
			return mark.Changes
		}
		f.set("user", module("n~1"), module("m~1"))
		require.Equal(t, "m~1", next()[0].ID)
		starting := module("m~1")
		starting.State = "starting"
		f.set("user", module("n~1"), starting)
		require.Equal(t, "starting", next()[0].Instance.State)
		f.set("user", module("m~2"))
		gone := make(map[string]bool)
		for _, c := range next() {
			gone[c.ID] = c.Instance == nil
		}
		require.Equal(t, map[string]bool{"n~1": true, "m~1": true, "m~2": false}, gone)
	})
}

// TestDropAtAnotherNode registers a lease on one node, and drops it on another that has not received it yet.
func TestDropAtAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		a, b, c := f.start("a", "1"), f.start("b", "1"), f.start("c", "1")
		advanceTime(time.Second)
		put(t, a, 7)
		reply, err := b.Drop(admin(t), registry.DropRequest{Service: "shop", ID: "0007"})
		require.NoError(t, err)
		require.True(t, reply.Was)
		advanceTime(time.Second)
		for _, at := range []*core.Core{a, b, c} {
			require.Zero(t, at.State().Leases)
		}
		reply, err = b.Drop(admin(t), registry.DropRequest{Service: "shop", ID: "0007"})
		require.NoError(t, err)
		require.False(t, reply.Was)
		f.stop("a") // An unreachable node causes no error.
		reply, err = b.Drop(admin(t), registry.DropRequest{Service: "shop", ID: "none"})
		require.NoError(t, err)
		require.False(t, reply.Was)
	})
}

// TestDropByAnotherOwner tries to drop a lease that another owner has just registered on another node.
func TestDropByAnotherOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		a, b := f.start("a", "1"), f.start("b", "1")
		advanceTime(time.Second)
		as := func(owner string) context.Context {
			return contract.WithPrincipal(t.Context(), contract.Principal{Subject: owner, Key: "key of " + owner, Scopes: []string{"registry:shop"}})
		}
		name := registry.LeaseName{Service: "shop", ID: "1"}
		register := func() {
			_, err := a.Put(as("ada"), registry.PutRequest{Service: "shop", ID: "1", Registration: registry.Registration{Address: "10.0.0.1:80"}})
			require.NoError(t, err)
		}
		register()
		_, err := b.Drop(as("eve"), registry.DropRequest(name))
		require.ErrorIs(t, err, lease.ErrOtherOwner)
		require.Equal(t, 1, a.State().Leases)
		for what, drop := range map[string]func() (registry.Dropped, error){
			"its owner": func() (registry.Dropped, error) { return b.Drop(as("ada"), registry.DropRequest(name)) },
			"an admin":  func() (registry.Dropped, error) { return b.Drop(admin(t), registry.DropRequest(name)) },
			"a node of an earlier release": func() (registry.Dropped, error) {
				reply, err := a.Sync(t.Context(), registry.SyncRequest{Drop: &name})
				return registry.Dropped{Was: reply.Dropped}, err
			},
		} {
			register()
			reply, err := drop()
			require.NoError(t, err, what)
			require.True(t, reply.Was, what)
			advanceTime(time.Second)
		}
	})
}

// TestExpiryIsLogged checks that the log names the instances that expired.
func TestExpiryIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		defer f.stopAll()
		put(t, f.start("a", "1"), 1, 2)
		advanceTime(40 * time.Second)
		f.mu.Lock()
		defer f.mu.Unlock()
		require.Contains(t, f.log.String(), `msg="removed instances whose leases were not renewed" instances="[shop/0001 shop/0002]" all=2`)
	})
}
