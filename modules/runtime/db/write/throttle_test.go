package write

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/writeflag"
)

func TestWriteThrottle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var throttle Throttle
		waited := func(ctx context.Context) time.Duration {
			began := time.Now()
			defer throttle.leave()
			require.NoError(t, throttle.enter(ctx))
			return time.Since(began)
		}
		throttle.SetDelay(time.Second)
		for range minThrottledWrites {
			require.Zero(t, waited(t.Context()), "a node with few writes has capacity to spare")
			require.NoError(t, throttle.enter(t.Context()))
		}
		require.Equal(t, time.Second, waited(t.Context()))
		require.Zero(t, waited(writeflag.Interruptible.Set(t.Context())), "an event handler")
		require.Zero(t, waited(MarkFreeing(t.Context())), "the results of deliveries")

		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		require.ErrorIs(t, throttle.enter(impatient), context.DeadlineExceeded)
		throttle.SetDelay(0)
		require.Zero(t, waited(t.Context()))
	})
}
