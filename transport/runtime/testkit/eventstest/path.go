package eventstest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// Path tests the delivery guarantees end to end, from the publisher's commit to the subscriber's commit. The largest test publishes
// the given number of versions for each of the given number of keys.
func Path(t *testing.T, s Setup, keys, versions int) {
	t.Run("an event has its effect once", s.testHandledOnce)
	t.Run("a rolled back event is not delivered", s.testRollbackNotDelivered)
	t.Run("delivered three times by two relays", s.testDuplicateDeliveries)
	t.Run("order of a key", func(t *testing.T) { s.testKeyOrder(t, keys, versions) })
	t.Run("a poison event is parked and can be retried", func(t *testing.T) { s.testPoisonEvent(t, keys*versions/10) })
	t.Run("the subscriber starts late", s.testLateSubscriber)
	t.Run("an unavailable subscriber costs no attempt", s.testUnavailableSubscriber)
	t.Run("replay", s.testReplay)
	t.Run("drop", s.testDropDeliveries)
}

const waitTimeout = 60 * time.Second

func (s Setup) testHandledOnce(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.startConsumerAndOutboxes(t)
	sys.publishAndCommit(t, sold.Fact(testEvent{"a", 1}), sold.Fact(testEvent{"b", 1}))
	sys.publishAndCommit(t, repaid.Fact(testEvent{"a", 2}))
	sys.awaitExactlyOnce(t)
	sys.requireKeyOrder(t)
	for _, p := range sys.handledEvents(t) {
		require.NotEmpty(t, p.Cause)
	}
}

func (s Setup) testRollbackNotDelivered(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.startConsumerAndOutboxes(t)
	require.ErrorIs(t, sys.publish(t.Context(), errRollBack, sold.Fact(testEvent{"a", 1})), errRollBack)
	sys.publishAndCommit(t, sold.Fact(testEvent{"b", 1}))
	sys.awaitExactlyOnce(t)
	require.Len(t, sys.handledEvents(t), 1)
}

// duplicatingPublisher is a publisher that sends every message three times, concurrently.
type duplicatingPublisher struct{ model.Publisher }

func (p duplicatingPublisher) Publish(topic string, messages ...*message.Message) error {
	var others sync.WaitGroup
	for range 2 {
		var again []*message.Message
		for _, m := range messages { // copied before the originals are published, because the router changes those
			again = append(again, m.CopyWithContext())
		}
		others.Go(func() { _ = p.Publisher.Publish(topic, again...) })
	}
	err := p.Publisher.Publish(topic, messages...)
	others.Wait()
	return err
}

func (s Setup) testDuplicateDeliveries(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.wrapPublisher = func(p model.Publisher) model.Publisher { return duplicatingPublisher{p} }
	sys.resetOutbox(t)
	sys.addOutbox(t)
	sys.startConsumerAndOutboxes(t)
	sys.publishManyEvents(t, 50, 4)
	sys.awaitExactlyOnce(t)
}

// testKeyOrder rejects a third of the attempts at random, and requires every key to stay in order.
func (s Setup) testKeyOrder(t *testing.T, keys, versions int) {
	t.Parallel()
	sys := newSystem(t, s)
	for range 20 { // so many retries that no event is parked, which would let its key continue
		sys.settings.Retry = append(sys.settings.Retry, time.Millisecond)
	}
	sys.resetOutbox(t)
	sys.handlerErr = func(testEvent) error {
		if rand.IntN(3) == 0 {
			return errors.New("not this time")
		}
		return nil
	}
	sys.startConsumerAndOutboxes(t)
	sys.publishManyEvents(t, keys, versions)
	sys.awaitDelivered(t, 5*waitTimeout)
	sys.awaitExactlyOnce(t)
	sys.requireKeyOrder(t)
}

func (s Setup) testPoisonEvent(t *testing.T, otherEvents int) {
	t.Parallel()
	sys := newSystem(t, s)
	var mu sync.Mutex
	fixed, tries := false, 0
	sys.handlerErr = func(p testEvent) error {
		mu.Lock()
		defer mu.Unlock()
		if p.Key != "poison" || fixed {
			return nil
		}
		tries++
		return errors.New("this one cannot be handled")
	}
	sys.startConsumerAndOutboxes(t)
	sys.publishAndCommit(t, sold.Fact(testEvent{"poison", 1}))
	sys.publishManyEvents(t, max(otherEvents/10, 1), 10)
	sys.publishAndCommit(t, sold.Fact(testEvent{"poison", 2}))
	sys.awaitDelivered(t, waitTimeout)
	sys.logDeliveryLag(t)

	entries := sys.entriesInState(t, model.Parked)
	require.Len(t, entries, 2, "the second comes after the first was parked, and fails by itself")
	for _, e := range entries {
		require.Equal(t, "poison", e.Event.Key)
		require.Contains(t, e.Reason, "this one cannot be handled")
		require.Equal(t, len(sys.settings.Retry)+1, e.Attempts)
	}
	require.GreaterOrEqual(t, tries, 2*(len(sys.settings.Retry)+1), "each failed batch adds a try")

	mu.Lock()
	fixed = true
	mu.Unlock()
	n, err := sys.outboxes[0].Retry(t.Context(), model.Filter{State: model.Parked})
	require.NoError(t, err)
	require.Equal(t, 2, n)
	sys.awaitExactlyOnce(t)
	n, err = sys.outboxes[0].Retry(t.Context(), model.Filter{State: model.Parked})
	require.NoError(t, err)
	require.Zero(t, n)
}

func (s Setup) testLateSubscriber(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.startOutboxes(t)
	sys.publishManyEvents(t, 20, 3)
	sys.startConsumer(t)
	sys.awaitExactlyOnce(t)
	sys.requireKeyOrder(t)
	require.Empty(t, sys.entriesInState(t, model.Parked), "an absent subscriber costs no attempts")
}

func (s Setup) testReplay(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.startConsumerAndOutboxes(t)
	sys.publishAndCommit(t, sold.Fact(testEvent{"a", 1}), sold.Fact(testEvent{"b", 1}))
	sys.publishAndCommit(t, repaid.Fact(testEvent{"a", 2}))
	sys.awaitDelivered(t, waitTimeout)
	for round := 1; round <= 2; round++ {
		n, err := sys.outboxes[0].Replay(t.Context(), ledger.Name, fmt.Sprint("replay-", round), model.Filter{Key: "a"})
		require.NoError(t, err)
		require.Equal(t, 2, n)
		sys.awaitDelivered(t, waitTimeout)
		times := make(map[string]int)
		for _, p := range sys.handledEvents(t) {
			times[fmt.Sprint(p.Key, p.Version)]++
		}
		require.Equal(t, map[string]int{"a1": 1 + round, "a2": 1 + round, "b1": 1}, times, "once more for every replay")
	}
	n, err := sys.outboxes[0].Replay(t.Context(), ledger.Name, "replay-topic", model.Filter{Topic: repaid.Name})
	require.NoError(t, err)
	require.Equal(t, 1, n)
	n, err = sys.outboxes[0].Replay(t.Context(), "till.nobody", "replay-nobody", model.Filter{})
	require.NoError(t, err)
	require.Zero(t, n)
}

func (s Setup) testDropDeliveries(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.settings.Retry = []time.Duration{time.Hour}
	sys.resetOutbox(t)
	sys.handlerErr = func(p testEvent) error {
		if p.Version == 1 {
			return errors.New("never")
		}
		return nil
	}
	sys.startConsumerAndOutboxes(t)
	sys.publishAndCommit(t, sold.Fact(testEvent{"a", 1}), sold.Fact(testEvent{"b", 1}))
	sys.publishAndCommit(t, repaid.Fact(testEvent{"a", 2}))
	require.Eventually(t, func() bool { return len(sys.entriesInState(t, model.Retrying)) == 2 }, waitTimeout, time.Millisecond)
	n, err := sys.outboxes[0].Drop(t.Context(), model.Filter{Key: "a", State: model.Retrying})
	require.NoError(t, err)
	require.Equal(t, 1, n)
	sys.awaitHandledCount(t, 1) // the key continues
	require.EqualValues(t, 2, sys.handledEvents(t)[0].Version)
	require.Eventually(t, func() bool { return sys.backlog(t).Open == 1 }, waitTimeout, time.Millisecond, "the finished delivery is saved")
	n, err = sys.outboxes[0].Drop(t.Context(), model.Filter{})
	require.NoError(t, err)
	require.Equal(t, 1, n)
	sys.awaitDelivered(t, waitTimeout)
}

// testUnavailableSubscriber tests that an Unavailable error does not use up retries. The handler fails more often than the retry schedule
// allows, and the event must still be delivered.
func (s Setup) testUnavailableSubscriber(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.settings.Retry = []time.Duration{time.Millisecond}
	sys.resetOutbox(t)
	var tries atomic.Int64
	sys.handlerErr = func(testEvent) error {
		if tries.Add(1) <= 3 {
			return status.New(status.Unavailable, "", "a dependency is unavailable")
		}
		return nil
	}
	sys.startConsumerAndOutboxes(t)
	sys.publishAndCommit(t, sold.Fact(testEvent{"a", 1}))
	sys.awaitExactlyOnce(t)
	require.Empty(t, sys.entriesInState(t, model.Parked))
}
