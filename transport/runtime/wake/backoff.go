package wake

import (
	"math/rand/v2"
	"time"
)

// Backoff computes exponential delays between retries. The first delay is Min, and each further one doubles, up to Max.
type Backoff struct{ Min, Max time.Duration }

// Delay returns the delay that follows the given number of earlier delays, so Delay(0) is Min. A negative number counts as 0.
func (b Backoff) Delay(earlierDelays int) time.Duration {
	earlierDelays = max(earlierDelays, 0)
	if b.Min > b.Max>>earlierDelays { // compared in this way, so that the shift cannot overflow
		return b.Max
	}
	return b.Min << earlierDelays
}

// Jitter returns a random duration within 20 % of delay, so that clients which failed together do not retry together.
func Jitter(delay time.Duration) time.Duration {
	return time.Duration(float64(delay) * (0.8 + 0.4*rand.Float64()))
}
