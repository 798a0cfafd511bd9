package wake

import (
	"math/rand/v2"
	"time"
)

// Backoff computes exponential delays between retries. The first delay is Min, and each further one doubles, up to Max.
type Backoff struct{ Min, Max time.Duration }

// Delay returns the delay that follows n earlier delays, so Delay(0) is Min. A negative n counts as 0.
func (b Backoff) Delay(n int) time.Duration {
	n = max(n, 0)
	if b.Min > b.Max>>n { // compared in this way, so that the shift cannot overflow
		return b.Max
	}
	return b.Min << n
}

// Jitter returns a random duration within 20 % of d, so that clients which failed together do not retry together.
func Jitter(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.8 + 0.4*rand.Float64()))
}
