package lease_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/registry"
	"holon/modules/registry/internal/lease"
)

// simulatedService has instances with a TTL of 30 s, whose heartbeats come every 10 s and are evenly spread. Its table is swept every
// second.
type simulatedService struct {
	*clock
	table *lease.Table
	told  []lease.ExpiryGuardState
	// beats reports whether an instance sends heartbeats. A step is a tenth of a second.
	beats func(i int) bool
	size  int
	step  int
}

func newSimulatedService(t *testing.T, size int) *simulatedService {
	c := &simulatedService{clock: newClock(), size: size, beats: func(int) bool { return true }}
	c.table = lease.New(lease.Params{Node: "a", Now: c.now, OnGuardChange: func(s lease.ExpiryGuardState) { c.told = append(c.told, s) }})
	for i := range size {
		put(t, c.table, c.key(i), plainRegistration)
	}
	c.run(time.Minute)
	require.Equal(t, size, c.table.Len())
	require.Empty(t, c.told)
	return c
}

func (c *simulatedService) key(i int) lease.Key {
	return lease.Key{Service: "svc", ID: strconv.Itoa(i)}
}

func (c *simulatedService) run(lasts time.Duration) {
	const tenth = 100 * time.Millisecond
	for range lasts / tenth {
		c.advance(tenth)
		c.step++
		for i := range c.size {
			if i%100 == c.step%100 && c.beats(i) {
				_, _ = c.table.Heartbeat(anonymous, "svc", strconv.Itoa(i), "") // An expired instance does not register again.
			}
		}
		if c.step%10 == 0 {
			c.table.Sweep()
		}
	}
}

func (c *simulatedService) overdue() (n int) {
	for _, s := range c.table.All() {
		if s.Overdue {
			n++
		}
	}
	return n
}

func TestGuardHoldsWhenAllFallSilent(t *testing.T) {
	t.Parallel()
	c := newSimulatedService(t, 1000)
	c.beats = func(int) bool { return false }
	c.run(22 * time.Second)
	require.Equal(t, 1000, c.table.Len(), "not one is lost before the guard holds")
	require.Len(t, c.told, 1, "and it holds as soon as the first is due")
	require.True(t, c.told[0].Holding)
	require.Equal(t, 1000, c.told[0].Total)
	c.run(10 * time.Minute)
	require.Equal(t, lease.ExpiryGuardState{Holding: true, Since: c.told[0].Since, Overdue: 1000, Total: 1000}, c.table.ExpiryGuardState())
	require.Equal(t, 1000, c.overdue())

	t.Run("a newcomer keeps them too", func(t *testing.T) {
		b, _ := newTable("b", c.clock)
		records, _ := c.table.Fetch("", "", 0)
		b.Merge(records)
		b.Sweep()
		require.Equal(t, 1000, b.ExpiryGuardState().Overdue)
		require.True(t, b.ExpiryGuardState().Holding)
	})

	// Nine in ten come back.
	c.beats = func(i int) bool { return i%10 != 0 }
	c.run(11 * time.Second)
	require.Equal(t, 1000, c.table.Len())
	require.Equal(t, 100, c.overdue(), "who beats is no longer overdue")
	c.run(15 * time.Second)
	require.Equal(t, 900, c.table.Len())
	require.Len(t, c.told, 2)
	require.Equal(t, lease.ExpiryGuardState{Overdue: 100, Total: 1000}, c.told[1])
	require.Zero(t, c.table.ExpiryGuardState().Overdue)
	require.Len(t, c.told, 2, "it holds no more")
}

func TestGuardLetsMinorityExpire(t *testing.T) {
	t.Parallel()
	for what, part := range map[string]int{"a third": 3, "a half": 2} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			c := newSimulatedService(t, 1000)
			// Choose by hundreds, so that the last heartbeats of the dead instances are spread out.
			c.beats = func(i int) bool { return i/100%part != 0 }
			want := 0
			for i := range c.size {
				if c.beats(i) {
					want++
				}
			}
			c.run(35 * time.Second)
			require.Equal(t, want, c.table.Len())
			require.Empty(t, c.told)
		})
	}
}

// Instances fail one after another for a minute, too slowly for a majority to be silent at any one time.
func TestGuardDetectsGradualFailure(t *testing.T) {
	t.Parallel()
	c := newSimulatedService(t, 1000)
	began := c.step
	c.beats = func(i int) bool { return i >= (c.step-began)*1000/600 }
	c.run(3 * time.Minute)
	t.Logf("%d of 1000 are kept", c.table.Len())
	require.Greater(t, c.table.Len(), 600)
	require.Equal(t, c.table.Len(), c.table.ExpiryGuardState().Overdue)
	require.Len(t, c.told, 1)
}

// A process that was suspended for a while finds all leases due at once when it resumes.
func TestGuardAfterAPause(t *testing.T) {
	t.Parallel()
	c := newSimulatedService(t, 1000)
	c.advance(5 * time.Minute)
	c.table.Sweep()
	require.Equal(t, 1000, c.overdue())
	c.run(30 * time.Second)
	require.Equal(t, 1000, c.table.Len())
	require.Zero(t, c.overdue())
	require.False(t, c.table.ExpiryGuardState().Holding)
}

func TestRelease(t *testing.T) {
	t.Parallel()
	c := newSimulatedService(t, 1000)
	require.Zero(t, c.table.RemoveOverdue())
	c.beats = func(i int) bool { return i >= 600 }
	c.run(35 * time.Second)
	c.beats = func(i int) bool { return i >= 650 }
	c.run(18 * time.Second) // the fifty are silent, and not due
	require.Equal(t, 600, c.table.ExpiryGuardState().Overdue)
	require.Equal(t, 600, c.table.RemoveOverdue())
	require.Equal(t, 400, c.table.Len())
	require.Len(t, c.told, 2)
	require.Equal(t, lease.ExpiryGuardState{Total: 400}, c.told[1])
	c.run(time.Minute)
	require.Equal(t, 350, c.table.Len(), "those that were released are no reason to keep others")
	require.Len(t, c.told, 2)
}

func TestGuardMinimum(t *testing.T) {
	t.Parallel()
	for size, holds := range map[int]bool{9: false, 10: true} {
		table, _ := newTable("a", newClock())
		c := newSimulatedService(t, size)
		c.beats = func(int) bool { return false }
		c.run(time.Minute)
		require.Equal(t, holds, c.table.ExpiryGuardState().Holding)
		require.Equal(t, holds, c.table.Len() == size)
		require.Equal(t, lease.ExpiryGuardState{}, table.ExpiryGuardState())
	}
}

// TestOverdueIsReported checks that OnChange reports each time that a lease becomes overdue, recovers or is removed.
func TestOverdueIsReported(t *testing.T) {
	t.Parallel()
	c := newClock()
	s := &changeRecorder{}
	table := lease.New(lease.Params{Node: "a", Now: c.now, GuardMin: 1, OnChange: s.changed})
	put(t, table, firstKey, plainRegistration)
	c.advance(30 * time.Second)
	table.Sweep()
	table.Sweep()
	require.Equal(t, 2, s.calls)
	require.True(t, s.last[firstKey].Overdue)
	require.Zero(t, s.last[firstKey].Left)
	stamp := s.last[firstKey].Stamp
	require.Empty(t, table.MergeHeartbeats([]registry.Pulse{{Service: "svc", ID: "one", Stamp: stamp, Left: time.Hour}}))
	require.Equal(t, 3, s.calls)
	require.False(t, s.last[firstKey].Overdue)
	require.Equal(t, 30*time.Second, s.last[firstKey].Left)
	require.True(t, table.ExpiryGuardState().Holding)
	c.advance(30 * time.Second)
	table.Sweep()
	require.Equal(t, 1, table.RemoveOverdue())
	require.Nil(t, s.last[firstKey])
	require.Equal(t, 5, s.calls)
	require.Equal(t, lease.ExpiryGuardState{}, table.ExpiryGuardState())
}

// A node that lags behind may send a lease that has already expired here. The guard must count that lease once.
func TestRepeatedExpiryCountsOnce(t *testing.T) {
	t.Parallel()
	c := newClock()
	table := lease.New(lease.Params{Node: "a", Now: c.now, GuardMin: 5})
	for i := range 4 {
		put(t, table, lease.Key{Service: "svc", ID: strconv.Itoa(i)}, plainRegistration)
	}
	records, _ := table.TakeChanges()
	c.advance(30 * time.Second)
	table.Sweep()
	require.Zero(t, table.Len())
	for range 3 {
		for i := range records {
			records[i].Left = time.Second
		}
		table.Merge(records)
		require.Equal(t, 4, table.Len())
		c.advance(time.Second)
		table.Sweep()
		require.Zero(t, table.Len())
	}
}
