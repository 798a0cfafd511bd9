package relay

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
)

func TestStoredLeaseName(t *testing.T) {
	t.Parallel()
	stored, err := os.ReadFile("testdata/lease_name.txt")
	require.NoError(t, err)
	name := strings.TrimSpace(string(stored))
	offers := []offer{
		{name: "outlet.warehouse", schemas: 1},
		{name: "#bank", schemas: 1},
		{name: "user.orders", schemas: 3},
		{name: "invoice.jobs", schemas: 1, hasJobs: true, isTooOld: true},
		{name: "mail.events", schemas: 1, isUnreachable: true},
		{name: "mail.jobs", schemas: 1, hasJobs: true, isUnreachable: true},
	}
	require.Equal(t, name, leaseName("n1", offers))
	require.ElementsMatch(t, offers, slices.Collect(maps.Values(parseLease(name).offers)))
}

// TestEachShardGoesToANodeThatCanDeliverIt divides the shards among random nodes, of which each computes only its own share.
func TestEachShardGoesToANodeThatCanDeliverIt(t *testing.T) {
	t.Parallel()
	const subscriber = "invite.jobs"
	random := rand.New(rand.NewPCG(1, 2))
	for round := range 300 {
		overflows := round%3 == 0
		hasJobs := random.IntN(2) == 0
		var names []string
		offers, bestRank := make(map[string][]offer), -1
		for i := range 1 + random.IntN(4) {
			var own []offer
			if overflows {
				own = append(own, offer{name: strings.Repeat("x", maxLeaseNameLength-len(subscriber)-1), schemas: 1})
			} else {
				hasJobs = random.IntN(2) == 0 // a release may turn a handler into a job
			}
			if random.IntN(4) > 0 {
				own = append(own, offer{
					name: subscriber, hasJobs: hasJobs, isUnreachable: random.IntN(3) == 0, isTooOld: random.IntN(3) == 0, schemas: 1 + random.IntN(2),
				})
				bestRank = max(bestRank, own[len(own)-1].rank())
			}
			names = append(names, leaseName(fmt.Sprint(round, "n", i), own))
			offers[names[i]] = own
		}
		names = append(names, "stopped,"+subscriber) // a name without an end mark gets no shard

		var ofBest []int64
		for name, own := range offers {
			shards := parseLeases(names, name, own).share(parseLease(name).id, subscriber)
			if len(own) > 0 && own[len(own)-1].name == subscriber && own[len(own)-1].rank() == bestRank {
				ofBest = append(ofBest, shards...)
			} else if !overflows {
				require.Empty(t, shards, "round %d", round)
			}
		}
		if slices.Sort(ofBest); overflows { // unequal nodes may then share a shard
			ofBest = slices.Compact(ofBest)
		}
		if bestRank >= 0 {
			require.Len(t, ofBest, model.Shards, "round %d", round)
			require.Len(t, slices.Compact(ofBest), model.Shards, "round %d", round)
		}
	}
}

// TestSharesOfRelease06 compares each node's shards with those that the code of release 0.6 has computed, as bit masks.
func TestSharesOfRelease06(t *testing.T) {
	t.Parallel()
	names := []string{
		"a,#bank,user.orders,+invoice.jobs,mail.mixed,+flow.runs,*2,=",
		"b,user.orders,+invoice.jobs,+mail.mixed,+flow.runs,*2,!,=",
		"c,user.orders,+invoice.jobs,mail.mixed,+flow.runs,*2,=",
		"d,-user.orders,+invoice.jobs,mail.mixed,+flow.runs,=",
	}
	all := parseLeases(names, names[0], nil)
	var got strings.Builder
	for _, subscriber := range []string{"user.orders", "invoice.jobs", "mail.mixed", "flow.runs"} {
		for _, l := range all {
			var mask uint64
			for _, shard := range all.share(l.id, subscriber) {
				mask |= 1 << shard
			}
			fmt.Fprintf(&got, "%s %s %016x\n", subscriber, l.id, mask)
		}
	}
	want, err := os.ReadFile("testdata/shares.txt")
	require.NoError(t, err)
	require.Equal(t, string(want), got.String())
}

// TestEqualNodesShareNoShardOfAnUnlistedSubscriber has offers that do not fit into the name of a lease.
func TestEqualNodesShareNoShardOfAnUnlistedSubscriber(t *testing.T) {
	t.Parallel()
	long := offer{name: strings.Repeat("x", maxLeaseNameLength), hasJobs: true, schemas: 1}
	names := []string{leaseName("a", []offer{long}), leaseName("b", []offer{long})}
	a := parseLeases(names, names[0], []offer{long}).share("a", long.name)
	b := parseLeases(names, names[1], []offer{long}).share("b", long.name)
	require.NotEmpty(t, a)
	require.NotEmpty(t, b)
	require.Len(t, append(a, b...), model.Shards)
}
