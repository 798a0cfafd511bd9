package outlets_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/kernel"
	"holon/transport/runtime/testkit/testenv"
)

// nextMillisecond waits until the timestamps in the IDs of all earlier events are in the past.
func nextMillisecond(t *testing.T) {
	now := time.Now()
	await(t, func() bool { return time.Since(now) > 2*time.Millisecond })
}

func TestAnOutletGetsEventsFromItsFirstStartOn(t *testing.T) {
	onBothEngines(t, func(t *testing.T, s *shopFixture) {
		run := func(number int64, changes ...func(*kernel.Placement)) {
			nextMillisecond(t)
			n := s.start(t, changes...)
			require.NoError(t, n.publish(sold.Fact(sale{"a", number}), returned.Fact(sale{"b", number})))
			n.awaitDelivered(farOutlet)
			n.stop()
		}
		run(1, withoutOutlet)
		run(2)
		run(3, withoutOutlet)
		run(4, func(p *kernel.Placement) { p.Outlets[0].Topics = []string{returned.Name, sold.Name} })
		require.Equal(t, numbersBetween(2, 4), s.broker.versions("a"), "a short absence loses nothing")
		require.Equal(t, numbersBetween(4, 4), s.broker.versions("b"), "a topic that is added begins then")
	})
}

func TestReplicasGetTheOutletOneAfterTheOther(t *testing.T) {
	t.Parallel()
	s := onPostgres(t)
	old := s.start(t, withoutOutlet)
	old.sell("before", 1, 1)
	nextMillisecond(t)
	first := s.start(t)
	await(t, func() bool { return strings.Contains(first.log.String(), "a replica lacks an outlet") })
	require.Contains(t, first.relayState().Reason, "only 1 of the 2 replicas of module shop have this outlet")
	second := s.start(t) // starts before the old replica stops, so no start catches up with its last events

	const keys = 20
	number := int64(0)
	round := func(n *node) {
		number++
		for key := range keys {
			n.sell(fmt.Sprint(key), number, number)
		}
	}
	for range 3 {
		round(old)
		round(first)
		round(second)
	}
	round(old)
	require.Empty(t, s.broker.events(), "events would overtake those of the old replica")
	old.stop()

	ctx, cancel := context.WithCancel(t.Context())
	var selling sync.WaitGroup
	selling.Go(func() { // also during the catch-up
		for ctx.Err() == nil {
			round(first)
		}
	})
	await(t, func() bool { return len(s.broker.events()) > 0 })
	cancel()
	selling.Wait()
	first.awaitDelivered(farOutlet)
	for key := range keys {
		var seen []int64
		for _, n := range s.broker.versions(fmt.Sprint(key)) {
			if !slices.Contains(seen, n) {
				seen = append(seen, n)
			}
		}
		require.Equal(t, numbersBetween(1, number), seen)
	}
	require.Empty(t, s.broker.versions("before"))
	await(t, func() bool { return !first.relayState().IsPaused }) // the second replica may have sent everything before this one's heartbeat
}

// A draining replica is not listed among the delivering replicas, so the others cannot detect that it lacks the outlet.
func TestEventsOfAnUnseenReplicaAreCaughtUp(t *testing.T) {
	testenv.LongProof(t) // it may wait for a minute
	t.Parallel()
	s := onPostgres(t)
	old, err := s.wire(t, withoutOutlet)
	require.NoError(t, err)
	old.PauseRelays()
	n := s.start(t)
	require.NoError(t, old.StartModules(t.Context(), "shop"))
	n.sell("a", 1, 1)
	n.awaitDelivered(farOutlet)
	old.sell("a", 2, 3)
	require.NoError(t, old.StopModules(t.Context(), "shop"))
	await(t, func() bool { return len(s.broker.events()) == 3 })
	require.Equal(t, numbersBetween(1, 3), s.broker.versions("a"))
}

func TestEventsOfAReplicaThatLacksATopicAreCaughtUp(t *testing.T) {
	testenv.LongProof(t) // it may wait for a minute
	t.Parallel()
	s := onPostgres(t)
	old := s.start(t)
	n, err := s.wire(t, func(p *kernel.Placement) { p.Outlets[0].Topics = []string{returned.Name, sold.Name} })
	require.NoError(t, err)
	n.PauseRelays() // makes the old replica deliver
	require.NoError(t, n.StartModules(t.Context(), "shop"))
	defer func() { require.NoError(t, n.StopModules(t.Context(), "shop")) }()
	old.sell("a", 1, 1)
	old.awaitDelivered(farOutlet)
	require.NoError(t, old.publish(returned.Fact(sale{"b", 1})))
	await(t, func() bool { return len(s.broker.versions("b")) == 1 })
}
