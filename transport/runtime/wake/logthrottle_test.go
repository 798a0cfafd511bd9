package wake_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/wake"
)

func TestLogThrottleBacksOffAndResets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		throttle := wake.LogThrottle[string]{Interval: wake.Backoff{Min: time.Second, Max: 4 * time.Second}, MaxKeys: 1}
		for range 2 {
			suppressedAt := make(map[int]int)
			for second := range 12 {
				if suppressed, ok := throttle.Allow("peer"); ok {
					suppressedAt[second] = suppressed
				}
				require.NoError(t, wake.Sleep(t.Context(), time.Second))
			}
			require.Equal(t, map[int]int{0: 0, 1: 0, 3: 1, 7: 3, 11: 3}, suppressedAt)
			require.NoError(t, wake.Sleep(t.Context(), time.Minute))
		}
	})
}

func TestLogThrottleBoundsItsKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		throttle := wake.LogThrottle[int]{Interval: wake.Backoff{Min: time.Minute, Max: time.Minute}, MaxKeys: 3}
		for round := range 2 {
			logged := 0
			for key := range 100 {
				if _, ok := throttle.Allow(100*round + key); ok {
					logged++
				}
			}
			require.Equal(t, 4, logged, "three keys, and one message for all others")
			require.NoError(t, wake.Sleep(t.Context(), time.Minute))
		}
	})
}
