package wake_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/wake"
)

func TestEvery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := context.WithCancel(t.Context())
		var at []time.Duration
		wake.Every(ctx, time.Second, func(context.Context) {
			at = append(at, time.Since(began))
			if len(at) == 3 {
				cancel()
			}
		})
		require.Equal(t, []time.Duration{time.Second, 2 * time.Second, 3 * time.Second}, at)
	})
}

func TestSleep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		require.NoError(t, wake.Sleep(ctx, 2*time.Second))
		require.ErrorIs(t, wake.Sleep(ctx, 2*time.Second), context.DeadlineExceeded)
		require.Equal(t, 3*time.Second, time.Since(began))
	})
}

func TestNextTick(t *testing.T) {
	t.Parallel()
	for _, offset := range []time.Duration{-time.Hour, time.Hour} { // before and after the start of the process
		tick := wake.NextTick(time.Now().Add(offset), time.Second)
		require.Zero(t, wake.NextTick(tick.Add(-time.Second), time.Second).Sub(tick))
		require.Zero(t, wake.NextTick(tick.Add(-1), time.Second).Sub(tick))
		require.Equal(t, time.Second, wake.NextTick(tick, time.Second).Sub(tick))
	}
}
