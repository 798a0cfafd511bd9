package storage

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/internal/writeflag"
)

func TestWriteThrottle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var d DB
		waited := func(ctx context.Context) time.Duration {
			began := time.Now()
			defer d.throttle.leave()
			require.NoError(t, d.throttle.enter(ctx))
			return time.Since(began)
		}
		d.SlowWrites(time.Second)
		for range minThrottledWrites {
			require.Zero(t, waited(t.Context()), "a node with few writes has capacity to spare")
			require.NoError(t, d.throttle.enter(t.Context()))
		}
		require.Equal(t, time.Second, waited(t.Context()))
		require.Zero(t, waited(writeflag.Interruptible.Set(t.Context())), "an event handler")
		require.Zero(t, waited(Freeing(t.Context())), "the results of deliveries")

		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		require.ErrorIs(t, d.throttle.enter(impatient), context.DeadlineExceeded)
		d.SlowWrites(0)
		require.Zero(t, waited(t.Context()))
	})
}
