package model

import (
	"errors"
	"math"
	"time"

	"holon/transport/runtime/delivery/codec"
)

// SlowRetryPeriod is the least time for which work is retried after ErrRetrySlowly.
const SlowRetryPeriod = 24 * time.Hour

// ErrRetrySlowly marks an error whose cause may last for hours. The work keeps its number of attempts, and gets longer delays.
var ErrRetrySlowly = errors.New("a later attempt may succeed")

// ReasonFor returns the text of a handler's error, from which [RetryDelaysAfter] can tell whether it wraps ErrRetrySlowly.
func ReasonFor(err error) string {
	if errors.Is(err, ErrRetrySlowly) {
		return codec.EncodeSlowRetry(err.Error())
	}
	return err.Error()
}

// RetryDelaysAfter returns the delays that apply after a failure with a reason from [ReasonFor]. Slow delays grow, and add up to
// SlowRetryPeriod even if a jitter takes a fifth off each.
func RetryDelaysAfter(reason string, usual []time.Duration) []time.Duration {
	if !codec.IsSlowRetry(reason) {
		return usual
	}
	timeOfRetry := func(number int) time.Duration {
		return time.Duration(float64(SlowRetryPeriod*5/4) * math.Pow(float64(number)/float64(len(usual)), 3)).Round(time.Second)
	}
	slow := make([]time.Duration, len(usual))
	for i, delay := range usual {
		slow[i] = max(delay, timeOfRetry(i+1)-timeOfRetry(i))
	}
	return slow
}
