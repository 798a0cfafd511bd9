package lease_test

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/modules/modulestest"
	"holon/modules/registry"
	"holon/modules/registry/internal/lease"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// Whatever one owner does to fill the table, other owners can still register.
func TestOneOwnerCannotFillTable(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := newClock()
		limit := rapid.IntRange(16, 100).Draw(t, "limit")
		table := lease.New(lease.Params{Node: "a", Now: c.now, MaxLeases: limit, GuardMin: 1 + rapid.IntRange(0, 1000).Draw(t, "guard")})
		refused := 0
		for i := range 5 * limit {
			id := strconv.Itoa(i)
			if _, err := table.Put(eve, "s", id, registry.Registration{Address: "h:1", TTL: 3600}); err != nil {
				require.ErrorIs(t, err, status.New(status.Unavailable, "too_many_leases", ""))
				refused++
				continue
			}
			switch rapid.SampledFrom([]string{"stay", "stay", "leave", "fall silent"}).Draw(t, "then") {
			case "leave":
				_, err := table.Drop(eve, "s", id)
				require.NoError(t, err)
			case "fall silent":
				c.advance(time.Duration(rapid.IntRange(0, 600).Draw(t, "seconds")) * time.Second)
				table.Sweep()
			}
		}
		before := table.Len()
		_, err := table.Put(ada, "s", "hers", plainRegistration)
		require.NoError(t, err, "%d leases of %d, %d refused", before, limit, refused)
	})
}

func TestCapacityIsLeftForOtherOwners(t *testing.T) {
	t.Parallel()
	table := lease.New(lease.Params{Node: "a", Now: newClock().now, MaxLeases: 4096})
	fill := func(owner string) (n int) {
		for ; ; n++ {
			if _, err := table.Put(lease.Caller{Owner: owner}, "s", owner+strconv.Itoa(n), plainRegistration); err != nil {
				require.Contains(t, modulestest.Refused(t, err, status.Unavailable, "too_many_leases").Message, fmt.Sprintf("%d of them of this owner", n))
				return n
			}
		}
	}
	require.Equal(t, []int{3840, 240, 15}, []int{fill("eve"), fill("mallory"), fill("ada")})
	_, err := table.Put(eve, "s", "eve1", otherRegistration)
	require.NoError(t, err, "what is there may change")
}

// simulatedOwners has the leases of several owners, with a TTL of 30 s. Their heartbeats come every 10 s and are evenly spread.
type simulatedOwners struct {
	*clock
	table *lease.Table
	sizes []int
	// dead is how many of each owner's instances have stopped sending heartbeats.
	dead []int
}

func newSimulatedOwners(t require.TestingT, sizes ...int) *simulatedOwners {
	c := &simulatedOwners{clock: newClock(), sizes: sizes, dead: make([]int, len(sizes))}
	c.table = lease.New(lease.Params{Node: "a", Now: c.now})
	for o, size := range sizes {
		for i := range size {
			_, err := c.table.Put(c.owner(o), "s", c.id(o, i), plainRegistration)
			require.NoError(t, err)
		}
	}
	c.run(30)
	return c
}

func (c *simulatedOwners) owner(o int) lease.Caller { return lease.Caller{Owner: strconv.Itoa(o)} }
func (c *simulatedOwners) id(o, i int) string       { return fmt.Sprint(o, "-", i) }

func (c *simulatedOwners) run(seconds int) {
	for range seconds {
		c.advance(time.Second)
		for o, size := range c.sizes {
			for i := c.dead[o]; i < size; i++ {
				if (int(c.at.Unix())+i)%10 == 0 {
					_, _ = c.table.Heartbeat(c.owner(o), "s", c.id(o, i), "") // An expired instance does not register again.
				}
			}
		}
		c.table.Sweep()
	}
}

// leaseCounts returns the number of leases of each owner.
func (c *simulatedOwners) leaseCounts() []int {
	left := make([]int, len(c.sizes))
	for _, s := range c.table.All() {
		o, _ := strconv.Atoi(s.Owner)
		left[o]++
	}
	return left
}

func TestGuardJudgesEachOwner(t *testing.T) {
	t.Parallel()
	for what, row := range map[string]struct{ sizes, dead, left []int }{
		"a silent thousand keeps nobody else's":   {[]int{1000, 40, 3}, []int{1000, 15, 1}, []int{1000, 25, 2}},
		"nor where most of a few others are dead": {[]int{1000, 8}, []int{1000, 5}, []int{1000, 3}},
		"nor those that are all dead":             {[]int{1000, 4, 20}, []int{1000, 4, 0}, []int{1000, 0, 20}},
		"many that live let nobody's go":          {[]int{1000, 12}, []int{0, 12}, []int{1000, 12}},
		"a cut keeps everybody's":                 {[]int{1000, 1, 5, 40}, []int{1000, 1, 5, 40}, []int{1000, 1, 5, 40}},
		"also of many who have one each":          {[]int{1, 1, 1, 1, 1, 1, 1, 1, 1, 1}, []int{1, 1, 1, 1, 1, 1, 1, 1, 1, 1}, []int{1, 1, 1, 1, 1, 1, 1, 1, 1, 1}},
		"a handful is no cut":                     {[]int{4, 5}, []int{4, 5}, []int{0, 0}},
		"a cut of most ways keeps who is behind":  {[]int{30, 6, 6, 6}, []int{30, 6, 6, 0}, []int{30, 6, 6, 6}},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			c := newSimulatedOwners(t, row.sizes...)
			c.dead = row.dead
			c.run(300)
			require.Equal(t, row.left, c.leaseCounts())
		})
	}
}

// If most instances of an owner are alive, its dead ones expire on time. If all heartbeats stop, no owner loses a lease.
func TestGuardIsIndependentOfOtherOwners(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		sizes := rapid.SliceOfN(rapid.IntRange(1, 30), 1, 6).Draw(t, "sizes")
		c := newSimulatedOwners(t, sizes...)
		all, silent := 0, 0
		for o, size := range sizes {
			c.dead[o] = rapid.SampledFrom([]int{0, size, size, rapid.IntRange(0, size).Draw(t, "some")}).Draw(t, "dead")
			all, silent = all+size, silent+c.dead[o]
		}
		c.run(45)
		for o, left := range c.leaseCounts() {
			switch dead := c.dead[o]; {
			case 2*dead <= sizes[o]:
				require.Equal(t, sizes[o]-dead, left, "owner %d", o)
			case silent == all && all >= 10 || dead >= 10:
				require.Equal(t, sizes[o], left, "owner %d", o)
			}
		}
	})
}

// The guard's state names the owner, and Release ends the hold.
func TestGuardNamesOwners(t *testing.T) {
	t.Parallel()
	c := newSimulatedOwners(t, 20, 20, 20)
	c.dead = []int{20, 0, 20}
	c.run(60)
	g := c.table.ExpiryGuardState()
	require.Equal(t, lease.ExpiryGuardState{Holding: true, Since: g.Since, Overdue: 40, Total: 60, Owners: []string{"0", "2"}}, g)
	require.NotZero(t, g.Since)
	require.Equal(t, 40, c.table.RemoveOverdue())
	require.Equal(t, lease.ExpiryGuardState{Total: 20}, c.table.ExpiryGuardState())
}
