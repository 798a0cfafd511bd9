package core_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/order"
	"holon/modules/order/internal/core"
)

func TestResponsesAreStoredForADay(t *testing.T) {
	t.Parallel()
	c := newClock()
	o := core.New(openStore(t), allUsersExist{}, &factRecorder{}, c.now)
	first, err := o.Place(ada(t), penRequest("k"))
	require.NoError(t, err)

	c.pass(core.ResponseTTL)
	require.NoError(t, o.RemoveExpiredResponses(t.Context()))
	r, err := o.Place(ada(t), penRequest("k"))
	require.NoError(t, err)
	require.Equal(t, order.Result{Order: first.Order, Replayed: true}, r)

	c.pass(time.Microsecond)
	second, err := o.Place(ada(t), penRequest("k"))
	require.NoError(t, err)
	require.False(t, second.Replayed, "too old to be answered, though it was not removed yet")
	require.NotEqual(t, first.Order.ID, second.Order.ID)

	c.pass(core.ResponseTTL)
	r, err = o.Place(ada(t), penRequest("k"))
	require.NoError(t, err)
	require.Equal(t, second.Order.ID, r.Order.ID, "the new answer is kept for a day of its own")
}

func TestCleanupRemovesOnlyExpiredResponses(t *testing.T) {
	t.Parallel()
	c, s := newClock(), openStore(t)
	o := core.New(s, allUsersExist{}, &factRecorder{}, c.now)
	const old = 1234 // more than two batches
	putResponses(t, s, "old", old, c.now())
	c.pass(time.Microsecond)
	putResponses(t, s, "young", 3, c.now())

	c.pass(core.ResponseTTL)
	watched := &watchedStore{Store: s}
	require.NoError(t, core.New(watched, allUsersExist{}, &factRecorder{}, c.now).RemoveExpiredResponses(t.Context()))
	require.Equal(t, []int{core.CleanupBatchSize, core.CleanupBatchSize, old - 2*core.CleanupBatchSize}, watched.removed,
		"a transaction that removes everything would hold up those who order")
	require.Zero(t, countResponses(t, s, "old", old))
	require.Equal(t, 3, countResponses(t, s, "young", 3))

	require.NoError(t, o.RemoveExpiredResponses(t.Context()), "nothing to do is no failure")
	c.pass(time.Microsecond)
	require.NoError(t, o.RemoveExpiredResponses(t.Context()))
	require.Zero(t, countResponses(t, s, "young", 3))
}

func TestCleanupStopsWithItsContext(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	o := core.New(openStore(t), allUsersExist{}, &factRecorder{}, newClock().now)
	require.ErrorIs(t, o.RemoveExpiredResponses(ctx), context.Canceled)
}

func putResponses(t *testing.T, s core.Store, subject string, n int, at time.Time) {
	t.Helper()
	require.NoError(t, s.Update(t.Context(), func(ctx context.Context, tables core.Tables) error {
		for i := range n {
			if _, err := tables.PutResponse(ctx, core.StoredResponse{ScopedIdempotencyKey: scope(subject, i), StoredAt: at}, time.Time{}); err != nil {
				return err
			}
		}
		return nil
	}))
}

func scope(subject string, i int) core.ScopedIdempotencyKey {
	return core.ScopedIdempotencyKey{Subject: subject, Operation: "order.place", Key: fmt.Sprint(i)}
}

func countResponses(t *testing.T, s core.Store, subject string, among int) (found int) {
	t.Helper()
	require.NoError(t, s.View(t.Context(), func(ctx context.Context, tables core.Tables) error {
		for i := range among {
			switch _, err := tables.Response(ctx, scope(subject, i)); {
			case err == nil:
				found++
			case !errors.Is(err, core.ErrNotFound):
				return err
			}
		}
		return nil
	}))
	return found
}
