package relay

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/peers/rendezvous"
)

// shardsInRelease05 is the arithmetic of release 0.5, which the nodes of this release must predict.
func shardsInRelease05(node, subscriber string, nodes []string) (shards []int64) {
	var listing, ids []string
	for _, name := range nodes {
		if entries := strings.Split(name, ","); slices.Contains(entries[1:], subscriber) {
			listing, ids = append(listing, name), append(ids, entries[0])
		}
	}
	for shard := range model.Shards {
		owner := rendezvous.Owner("shard", strconv.Itoa(shard), nodes)
		if slices.Contains(listing, owner) {
			owner = listing[slices.Index(ids, rendezvous.Owner("subscriber", subscriber, ids))]
		}
		if owner == node {
			shards = append(shards, int64(shard))
		}
	}
	return shards
}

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
		var names, release05 []string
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
		for i := range random.IntN(3) {
			release05 = append(release05, fmt.Sprint(round, "old", i)+strings.Repeat(","+subscriber, random.IntN(2)))
		}
		names = append(names, release05...)

		var ofRelease05, ofBest []int64
		for _, name := range release05 {
			ofRelease05 = append(ofRelease05, shardsInRelease05(name, subscriber, names)...)
		}
		for name, own := range offers {
			free, contested := parseLeases(names, name, own).share(parseLease(name).id, subscriber)
			require.Subset(t, ofRelease05, contested, "round %d", round)
			require.False(t, slices.ContainsFunc(free, func(shard int64) bool { return slices.Contains(ofRelease05, shard) }), "round %d", round)
			if len(own) > 0 && own[len(own)-1].name == subscriber && own[len(own)-1].rank() == bestRank {
				ofBest = slices.Concat(ofBest, free, contested)
			} else if !overflows {
				require.Empty(t, append(free, contested...), "round %d", round)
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

// TestEqualNodesShareNoShardOfAnUnlistedSubscriber has offers that do not fit into the name of a lease.
func TestEqualNodesShareNoShardOfAnUnlistedSubscriber(t *testing.T) {
	t.Parallel()
	long := offer{name: strings.Repeat("x", maxLeaseNameLength), hasJobs: true, schemas: 1}
	names := []string{leaseName("a", []offer{long}), leaseName("b", []offer{long})}
	a, _ := parseLeases(names, names[0], []offer{long}).share("a", long.name)
	b, _ := parseLeases(names, names[1], []offer{long}).share("b", long.name)
	require.NotEmpty(t, a)
	require.NotEmpty(t, b)
	require.Len(t, append(a, b...), model.Shards)
}
