package lease_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/modules/registry"
	"holon/modules/registry/internal/lease"
	"holon/transport/runtime/testkit/testenv"
)

// stamps generates only a few different stamps, so that they collide.
func stamps() *rapid.Generator[registry.Stamp] {
	return rapid.Custom(func(t *rapid.T) registry.Stamp {
		return registry.Stamp{Count: rapid.Uint64Range(1, 3).Draw(t, "count"), Node: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "node")}
	})
}

func registrations() *rapid.Generator[registry.Registration] {
	return rapid.SampledFrom([]registry.Registration{plainRegistration, otherRegistration, checkedRegistration, {Address: "h:1", TTL: 10}})
}

// records generates valid records, and also different records with the same stamp, which only a fault produces.
func records() *rapid.Generator[registry.Record] {
	return rapid.Custom(func(t *rapid.T) registry.Record {
		r := registry.Record{
			Service: "svc", ID: rapid.SampledFrom([]string{"1", "2"}).Draw(t, "id"), Stamp: stamps().Draw(t, "stamp"),
			Left: time.Duration(rapid.IntRange(-1, 40).Draw(t, "left")) * time.Second,
			Gone: rapid.IntRange(0, 3).Draw(t, "gone") == 0,
		}
		if !r.Gone {
			r.Owner = rapid.SampledFrom([]string{"", "ada", "eve"}).Draw(t, "owner")
			r.APIKey = rapid.SampledFrom([]string{"", "1", "2"}).Draw(t, "key")
			r.Registration = registrations().Draw(t, "registration")
			r.Health = registry.Health{Status: rapid.SampledFrom([]string{registry.Passing, registry.Failing}).Draw(t, "health")}
			r.Checked = stamps().Draw(t, "checked")
		}
		return r
	})
}

// The final state does not depend on the order, the route or the repetition of records.
func TestMergeIsOrderIndependent(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOfN(records(), 1, 8).Draw(t, "records")
		c := newClock()
		a, _ := newTable("a", c)
		a.Merge(all)
		again := append(rapid.Permutation(all).Draw(t, "order"), rapid.SliceOf(rapid.SampledFrom(all)).Draw(t, "twice")...)
		b, reported := newTable("b", c)
		for len(again) > 0 {
			n := rapid.IntRange(1, len(again)).Draw(t, "some")
			b.Merge(again[:n])
			again = again[n:]
		}
		got, _ := a.Fetch("", "", 0)
		want, _ := b.Fetch("", "", 0)
		require.Equal(t, want, got)
		require.Equal(t, a.All(), b.All())

		// The last call of OnChange has the current state.
		for _, s := range b.All() {
			last := reported.last[s.Key]
			require.NotNil(t, last)
			last.Left = s.Left
			require.Equal(t, s, *last)
			delete(reported.last, s.Key)
		}
		for _, last := range reported.last {
			require.Nil(t, last)
		}

		// Two nodes that have received different parts have everything after an exchange.
		cut := rapid.IntRange(0, len(all)).Draw(t, "cut")
		d, _ := newTable("d", c)
		e, _ := newTable("e", c)
		d.Merge(all[:cut])
		e.Merge(all[cut:])
		exchange(d, e)
		exchange(d, e)
		require.Equal(t, content(a, 0), content(d, 0))
		require.Equal(t, content(a, 0), content(e, 0))
	})
}

// exchange lets both tables fetch from each other.
func exchange(a, b *lease.Table) {
	fromA, _ := a.Fetch("", "", 0)
	fromB, _ := b.Fetch("", "", 0)
	a.Merge(fromB)
	b.Merge(fromA)
}

// content returns the state on which nodes must agree, for the leases that have more than the given time left. It omits the remaining
// time, which may differ by a second or two.
func content(table *lease.Table, longer time.Duration) []lease.State {
	all := slices.DeleteFunc(table.All(), func(s lease.State) bool { return longer > 0 && s.Left <= longer })
	for i := range all {
		all[i].Left, all[i].Overdue = 0, false
	}
	return all
}
