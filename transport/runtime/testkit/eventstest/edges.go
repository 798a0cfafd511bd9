package eventstest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
)

// Edges tests crash recovery. It simulates a crash at each step between an event's commit and its acknowledgement, and restarts from
// the database files as they were at that moment. Every committed event must still be handled exactly once, and in order.
func Edges(t *testing.T, s Setup) {
	t.Run("killed before the commit", s.testCrashBeforeCommit)
	t.Run("killed before the send", s.testCrashBeforeSend)
	t.Run("killed before the effect", s.testCrashBeforeHandler)
	t.Run("killed in the middle of the effect", s.testCrashDuringHandler)
	t.Run("killed before the acknowledgement", s.testCrashBeforeAck)
	t.Run("killed before the result is saved", s.testCrashBeforeResultSaved)
	t.Run("killed while a retry waits", s.testCrashDuringRetryWait)
	t.Run("killed with events parked", s.testCrashWithDeadLetters)
}

// Each test publishes edgeVersions versions of each of edgeKeys keys.
const (
	edgeKeys     = 5
	edgeVersions = 3
	edgeSales    = edgeKeys * edgeVersions
)

// newBlockedSystem returns a running test system whose deliveries are blocked at the step under test. One event has been delivered
// before. install must insert the barrier, which blocks its callers, into that step.
func (s Setup) newBlockedSystem(t *testing.T, install func(sys *testSystem, b *barrier)) (sys *testSystem, b *barrier) {
	t.Helper()
	sys, b = newSystem(t, s), newBarrier()
	install(sys, b)
	sys.resetOutbox(t)
	sys.startConsumerAndOutboxes(t)
	t.Cleanup(b.release)
	sys.publishAndCommit(t, sold.Fact(testEvent{"first", 1}))
	sys.awaitDelivered(t, waitTimeout)
	b.armed.Store(true)
	sys.publishManyEvents(t, edgeKeys, edgeVersions)
	<-b.reached
	return sys, b
}

// recoverFromCrash checks that a system recovers from a simulated crash. crashed is the original system, which is stopped here, and
// sys runs on a copy of its files.
//
// At first, sys must have handled wantHandled events, and the deliveries that b has blocked must be unfinished. Then sys runs until
// all events are handled.
func (sys *testSystem) recoverFromCrash(t *testing.T, crashed *testSystem, b *barrier, wantHandled int) {
	t.Helper()
	b.release()
	crashed.stop()
	require.Len(t, sys.handledEvents(t), wantHandled)
	require.Equal(t, edgeSales, sys.backlog(t).Open)
	sys.runToCompletion(t)
}

func (s Setup) testCrashBeforeCommit(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.publishManyEvents(t, edgeKeys, edgeVersions)
	var next *testSystem
	require.NoError(t, sys.shop.Update(t.Context(), func(ctx context.Context) error {
		if err := sys.outboxes[0].Publish(ctx, sold.Fact(testEvent{"late", 1})); err != nil {
			return err
		}
		next = sys.copyFiles(t)
		return nil
	}))
	require.Len(t, next.publishedEvents(t), edgeSales)
	next.runToCompletion(t)
}

func (s Setup) testCrashBeforeSend(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.publishManyEvents(t, edgeKeys, edgeVersions)
	next := sys.simulateCrash(t)
	require.Equal(t, edgeSales, next.backlog(t).Open)
	next.runToCompletion(t)
}

func (s Setup) testCrashBeforeHandler(t *testing.T) {
	t.Parallel()
	sys, h := s.newBlockedSystem(t, func(sys *testSystem, h *barrier) {
		sys.wrapPublisher = func(p model.Publisher) model.Publisher { return publisherBlockedBeforeSend{p, h} }
	})
	next := sys.simulateCrash(t)
	next.recoverFromCrash(t, sys, h, 1)
}

func (s Setup) testCrashDuringHandler(t *testing.T) {
	t.Parallel()
	sys, h := s.newBlockedSystem(t, func(sys *testSystem, h *barrier) {
		sys.handlerErr = func(testEvent) error {
			h.block()
			return nil
		}
	})
	next := sys.copyFiles(t) // the only writer is blocked
	next.recoverFromCrash(t, sys, h, 1)
}

func (s Setup) testCrashBeforeAck(t *testing.T) {
	t.Parallel()
	sys, h := s.newBlockedSystem(t, func(sys *testSystem, h *barrier) {
		sys.wrapPublisher = func(p model.Publisher) model.Publisher { return publisherBlockedAfterSend{p, h} }
	})
	sys.awaitHandledCount(t, 1+edgeKeys) // the first version of each key; the later ones wait for its acknowledgement
	next := sys.simulateCrash(t)
	next.recoverFromCrash(t, sys, h, 1+edgeKeys)
}

func (s Setup) testCrashBeforeResultSaved(t *testing.T) {
	t.Parallel()
	sys, h := s.newBlockedSystem(t, func(sys *testSystem, h *barrier) {
		sys.wrapLog = func(l model.LogPort) model.LogPort { return logBlockedBeforeSave{l, h} }
	})
	sys.awaitHandledCount(t, 1+edgeSales)
	next := sys.simulateCrash(t)
	next.recoverFromCrash(t, sys, h, 1+edgeSales)
}

// newRejectingSystem returns a test system whose subscriber rejects every event. It waits until the given number of deliveries are in the
// given state.
func (s Setup) newRejectingSystem(t *testing.T, schedule []time.Duration, state model.State, count int) (sys *testSystem, entries []model.Entry) {
	t.Helper()
	sys = newSystem(t, s)
	sys.settings.Retry = schedule
	sys.resetOutbox(t)
	sys.handlerErr = func(testEvent) error { return errors.New("out of ink") }
	sys.startConsumerAndOutboxes(t)
	sys.publishManyEvents(t, edgeKeys, edgeVersions)
	require.Eventually(t, func() bool {
		entries = sys.entriesInState(t, state)
		return len(entries) == count
	}, waitTimeout, time.Millisecond)
	return sys, entries
}

func (s Setup) testCrashDuringRetryWait(t *testing.T) {
	t.Parallel()
	sys, entries := s.newRejectingSystem(t, []time.Duration{time.Second, time.Hour}, model.Retrying, edgeKeys)
	next := sys.simulateCrash(t)
	sys.stop()
	survived := next.entriesInState(t, model.Retrying)
	require.Equal(t, entries, survived)
	due := make(map[string]time.Time)
	for _, e := range survived {
		require.Equal(t, 1, e.Attempts)
		require.Contains(t, e.Reason, "out of ink")
		require.True(t, e.Due.After(e.Event.Time))
		due[e.Event.ID] = e.Due
	}
	next.runToCompletion(t)
	for _, p := range next.handledEvents(t) {
		require.False(t, p.Time.Before(due[p.Cause]), "a crash is no reason to be early")
	}
}

func (s Setup) testCrashWithDeadLetters(t *testing.T) {
	t.Parallel()
	sys, entries := s.newRejectingSystem(t, nil, model.Parked, edgeSales)
	next := sys.simulateCrash(t)
	sys.stop()
	survived := next.entriesInState(t, model.Parked)
	require.Equal(t, entries, survived)
	next.startConsumerAndOutboxes(t)
	next.publishAndCommit(t, sold.Fact(testEvent{"late", 1}))
	next.awaitDelivered(t, waitTimeout)
	require.Len(t, next.handledEvents(t), 1, "what is parked stays so")
	n, err := next.outboxes[0].Retry(t.Context(), model.Filter{State: model.Parked})
	require.NoError(t, err)
	require.Equal(t, edgeSales, n)
	next.awaitExactlyOnce(t)
	next.requireKeyOrder(t)
}
