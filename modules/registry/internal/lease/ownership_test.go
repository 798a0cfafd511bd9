package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/modules/registry"
	"holon/modules/registry/internal/lease"
	"holon/transport/status"
)

var (
	ada  = lease.Caller{Owner: "ada"}
	eve  = lease.Caller{Owner: "eve"}
	root = lease.Caller{Owner: "root", Admin: true}
)

func TestOnlyOwnerOrAdminChangesLease(t *testing.T) {
	t.Parallel()
	c := newClock()
	a, seen := newTable("a", c)
	first, err := a.Put(ada, firstKey.Service, firstKey.ID, plainRegistration)
	require.NoError(t, err)
	refused := func(table *lease.Table) {
		t.Helper()
		before := table.All()
		_, same := table.Put(eve, firstKey.Service, firstKey.ID, plainRegistration)
		_, others := table.Put(eve, firstKey.Service, firstKey.ID, otherRegistration)
		_, beat := table.Heartbeat(eve, firstKey.Service, firstKey.ID, "")
		_, drop := table.Drop(eve, firstKey.Service, firstKey.ID)
		for _, err := range []error{same, others, beat, drop} {
			require.NotEmpty(t, modulestest.Refused(t, err, status.PermissionDenied, "anothers_instance").Details[status.DetailHint])
		}
		require.Equal(t, before, table.All())
	}
	c.advance(time.Second)
	refused(a)
	b, _ := newTable("b", c)
	records, _ := a.TakeChanges()
	b.Merge(records)
	refused(b)

	// An admin corrects the lease, which keeps its owner.
	_, err = b.Put(root, firstKey.Service, firstKey.ID, otherRegistration)
	require.NoError(t, err)
	refused(b)
	again, err := b.Put(ada, firstKey.Service, firstKey.ID, plainRegistration)
	require.NoError(t, err)
	require.Equal(t, first.Revision, again.Revision, "whose it is, is no part of what was registered")

	// Another owner may take the id of a lease that has ended.
	_, err = b.Drop(root, firstKey.Service, firstKey.ID)
	require.NoError(t, err)
	_, err = b.Put(eve, firstKey.Service, firstKey.ID, plainRegistration)
	require.NoError(t, err)
	require.Equal(t, "eve", b.All()[0].Owner)
	c.advance(time.Minute)
	a.Sweep()
	require.Nil(t, seen.last[firstKey])
	_, err = a.Put(eve, firstKey.Service, firstKey.ID, plainRegistration)
	require.NoError(t, err)
}

// A node that has restarted may give a version to a second write.
func TestNodesAgreeOnTheOwnerOfOneVersion(t *testing.T) {
	t.Parallel()
	a, _ := newTable("a", newClock())
	_, err := a.Put(ada, firstKey.Service, firstKey.ID, plainRegistration)
	require.NoError(t, err)
	ofAda, _ := a.TakeChanges()
	ofEve := []registry.Record{ofAda[0]}
	ofEve[0].Owner = "eve"
	b, _ := newTable("b", newClock())
	b.Merge(ofEve)
	b.Merge(ofAda)
	a.Merge(ofEve)
	require.Equal(t, "eve", a.All()[0].Owner)
	require.Equal(t, "eve", b.All()[0].Owner)
}

// TestDropRevoked lets one node drop a lease because of its old API key, while another node renews it with a new key.
func TestDropRevoked(t *testing.T) {
	t.Parallel()
	c := newClock()
	a, _ := newTable("a", c)
	z, _ := newTable("z", c) // This node's name wins a tie of stamps.
	former, next := lease.Caller{Owner: "ada", APIKey: "former"}, lease.Caller{Owner: "ada", APIKey: "next"}
	_, err := a.Put(former, firstKey.Service, firstKey.ID, plainRegistration)
	require.NoError(t, err)
	_, err = a.Put(former, "svc", "two", plainRegistration)
	require.NoError(t, err)
	records, _ := a.TakeChanges()
	z.Merge(records)
	_, err = a.Put(next, firstKey.Service, firstKey.ID, plainRegistration)
	require.NoError(t, err)
	require.ElementsMatch(t, []lease.Caller{former, next}, a.Holders())
	require.Equal(t, []lease.Caller{former}, z.Holders())
	require.Empty(t, z.DropRevoked(nil))
	gone := map[lease.Caller]bool{former: true}
	require.ElementsMatch(t, []lease.Key{firstKey, {Service: "svc", ID: "two"}}, z.DropRevoked(gone))
	require.Empty(t, z.Holders())
	z.TakeChanges() // The changes are lost.
	_, err = a.Heartbeat(former, "svc", "two", "")
	require.NoError(t, err)
	_, pulses := a.TakeChanges()
	require.Empty(t, z.MergeHeartbeats(pulses))
	reported, _ := z.TakeChanges()
	require.Len(t, reported, 1, "who goes on with it is told that it is over")
	require.True(t, reported[0].Gone)
	for range 2 {
		exchange(a, z)
	}
	for _, table := range []*lease.Table{a, z} {
		require.Equal(t, []lease.Key{firstKey}, keys(table))
		require.Equal(t, []lease.Caller{next}, table.Holders())
		require.Empty(t, table.DropRevoked(gone))
	}
}
