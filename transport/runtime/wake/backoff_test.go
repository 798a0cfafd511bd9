package wake_test

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/wake"
)

func TestBackoffDoublesUpToMax(t *testing.T) {
	t.Parallel()
	b := wake.Backoff{Min: time.Second, Max: 5 * time.Second}
	for n, seconds := range map[int]time.Duration{-1: 1, 0: 1, 1: 2, 2: 4, 3: 5, 40: 5, math.MaxInt: 5} {
		require.Equal(t, seconds*time.Second, b.Delay(n), "after %d delays", n)
	}
}

func TestJitterStaysWithinAFifth(t *testing.T) {
	t.Parallel()
	seen := make(map[time.Duration]bool)
	for range 100 {
		d := wake.Jitter(time.Second)
		require.InDelta(t, 1, d.Seconds(), 0.2001)
		seen[d] = true
	}
	require.Greater(t, len(seen), 50)
}
