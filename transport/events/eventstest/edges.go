package eventstest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/events"
)

// Edges tests crash recovery. It simulates a crash at each step between an event's commit and its acknowledgement, and restarts from
// the database files as they were at that moment. Every committed event must still be handled exactly once, and in order.
func Edges(t *testing.T, s Setup) {
	t.Run("killed before the commit", s.beforeCommit)
	t.Run("killed before the send", s.beforeSend)
	t.Run("killed before the effect", s.beforeEffect)
	t.Run("killed in the middle of the effect", s.amidEffect)
	t.Run("killed before the acknowledgement", s.beforeAck)
	t.Run("killed before the result is saved", s.beforeSave)
	t.Run("killed while a retry waits", s.amidRetry)
	t.Run("killed with events parked", s.whileParked)
}

// Each test publishes edgeVersions versions of each of edgeKeys keys.
const (
	edgeKeys     = 5
	edgeVersions = 3
	edgeSales    = edgeKeys * edgeVersions
)

// blockedSystem returns a running test system in which one event has been delivered, and further events are blocked at a barrier.
// install puts the barrier into the step under test.
func (s Setup) blockedSystem(t *testing.T, install func(sys *system, h *barrier)) (sys *system, h *barrier) {
	t.Helper()
	sys, h = newSystem(t, s), newBarrier()
	install(sys, h)
	sys.resetOutbox(t)
	sys.run(t)
	t.Cleanup(h.release)
	sys.sell(t, sold.Fact(sale{"first", 1}))
	sys.awaitDelivered(t, waitTimeout)
	h.armed.Store(true)
	sys.sellMany(t, edgeKeys, edgeVersions)
	<-h.reached
	return sys, h
}

// takeOver continues after a simulated crash; sys is the copy that crashed has left behind. It stops crashed, and checks that the copy
// has handled the given number of events while the blocked deliveries are still unfinished. Then it runs the copy until all events are
// handled.
func (sys *system) takeOver(t *testing.T, crashed *system, b *barrier, postings int) {
	t.Helper()
	b.release()
	crashed.stop()
	require.Len(t, sys.postings(t), postings)
	require.Equal(t, edgeSales, sys.backlog(t).Open)
	sys.runToCompletion(t)
}

func (s Setup) beforeCommit(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.sellMany(t, edgeKeys, edgeVersions)
	var next *system
	require.NoError(t, sys.shop.Update(t.Context(), func(ctx context.Context) error {
		if err := sys.outboxes[0].Publish(ctx, sold.Fact(sale{"late", 1})); err != nil {
			return err
		}
		next = sys.copyFiles(t)
		return nil
	}))
	require.Len(t, next.sales(t), edgeSales)
	next.runToCompletion(t)
}

func (s Setup) beforeSend(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.sellMany(t, edgeKeys, edgeVersions)
	next := sys.crash(t)
	require.Equal(t, edgeSales, next.backlog(t).Open)
	next.runToCompletion(t)
}

func (s Setup) beforeEffect(t *testing.T) {
	t.Parallel()
	sys, h := s.blockedSystem(t, func(sys *system, h *barrier) {
		sys.wrapPublisher = func(p message.Publisher) message.Publisher { return blockBeforePublish{p, h} }
	})
	next := sys.crash(t)
	next.takeOver(t, sys, h, 1)
}

func (s Setup) amidEffect(t *testing.T) {
	t.Parallel()
	sys, h := s.blockedSystem(t, func(sys *system, h *barrier) {
		sys.handlerErr = func(sale) error {
			h.block()
			return nil
		}
	})
	next := sys.copyFiles(t) // the only writer is blocked
	next.takeOver(t, sys, h, 1)
}

func (s Setup) beforeAck(t *testing.T) {
	t.Parallel()
	sys, h := s.blockedSystem(t, func(sys *system, h *barrier) {
		sys.wrapPublisher = func(p message.Publisher) message.Publisher { return blockAfterPublish{p, h} }
	})
	sys.awaitPostings(t, 1+edgeKeys) // the first version of each key; the later ones wait for its acknowledgement
	next := sys.crash(t)
	next.takeOver(t, sys, h, 1+edgeKeys)
}

func (s Setup) beforeSave(t *testing.T) {
	t.Parallel()
	sys, h := s.blockedSystem(t, func(sys *system, h *barrier) {
		sys.wrapLog = func(l events.Log) events.Log { return blockBeforeSave{l, h} }
	})
	sys.awaitPostings(t, 1+edgeSales)
	next := sys.crash(t)
	next.takeOver(t, sys, h, 1+edgeSales)
}

// rejectingSystem returns a test system whose subscriber rejects every event. It waits until the given number of deliveries are in the
// given state.
func (s Setup) rejectingSystem(t *testing.T, schedule []time.Duration, state events.State, n int) (sys *system, entries []events.Entry) {
	t.Helper()
	sys = newSystem(t, s)
	sys.settings.Retry = schedule
	sys.resetOutbox(t)
	sys.handlerErr = func(sale) error { return errors.New("out of ink") }
	sys.run(t)
	sys.sellMany(t, edgeKeys, edgeVersions)
	require.Eventually(t, func() bool {
		entries = sys.entries(t, state)
		return len(entries) == n
	}, waitTimeout, time.Millisecond)
	return sys, entries
}

func (s Setup) amidRetry(t *testing.T) {
	t.Parallel()
	sys, entries := s.rejectingSystem(t, []time.Duration{time.Second, time.Hour}, events.Retrying, edgeKeys)
	next := sys.crash(t)
	sys.stop()
	survived := next.entries(t, events.Retrying)
	require.Equal(t, entries, survived)
	due := make(map[string]time.Time)
	for _, e := range survived {
		require.Equal(t, 1, e.Attempts)
		require.Contains(t, e.Reason, "out of ink")
		require.True(t, e.Due.After(e.Event.Time))
		due[e.Event.ID] = e.Due
	}
	next.runToCompletion(t)
	for _, p := range next.postings(t) {
		require.False(t, p.Time.Before(due[p.Cause]), "a crash is no reason to be early")
	}
}

func (s Setup) whileParked(t *testing.T) {
	t.Parallel()
	sys, entries := s.rejectingSystem(t, nil, events.Parked, edgeSales)
	next := sys.crash(t)
	sys.stop()
	survived := next.entries(t, events.Parked)
	require.Equal(t, entries, survived)
	next.run(t)
	next.sell(t, sold.Fact(sale{"late", 1}))
	next.awaitDelivered(t, waitTimeout)
	require.Len(t, next.postings(t), 1, "what is parked stays so")
	n, err := next.outboxes[0].Retry(t.Context(), events.Filter{State: events.Parked})
	require.NoError(t, err)
	require.Equal(t, edgeSales, n)
	next.awaitExactlyOnce(t)
	if s.KeyOrder {
		next.requireKeyOrder(t)
	}
}
