package eventstest

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/events"
	"holon/transport/status"
)

// unavailableSubscriber has a subscriber that is unavailable for more attempts than the retry schedule allows.
func (s Setup) unavailableSubscriber(t *testing.T) {
	t.Parallel()
	sys := newSystem(t, s)
	sys.settings.Retry = []time.Duration{time.Millisecond}
	sys.outboxes = nil
	sys.addOutbox(t)
	var tries atomic.Int64
	sys.handlerErr = func(sale) error {
		if tries.Add(1) <= 3 {
			return status.New(status.Unavailable, "", "the one I must ask is away")
		}
		return nil
	}
	sys.run(t)
	sys.sell(t, sold, sale{"a", 1})
	sys.awaitDelivered(t, waitTimeout)
	sys.requireExactlyOnce(t)
	entries, err := sys.shop.List(t.Context(), events.Filter{State: events.Parked})
	require.NoError(t, err)
	require.Empty(t, entries)
}

// sellAndRollBack publishes a sale in a transaction that is rolled back.
func (sys *system) sellAndRollBack(t *testing.T, s sale) {
	t.Helper()
	undone := errors.New("undone")
	require.ErrorIs(t, sys.shop.Update(t.Context(), func(ctx context.Context) error {
		require.NoError(t, sys.outboxes[0].Publish(ctx, sold.Fact(s)))
		return undone
	}), undone)
}
