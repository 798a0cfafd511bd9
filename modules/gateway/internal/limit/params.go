package limit

import "time"

// Params configures an adaptive concurrency limiter. The values are not validated, because they come from code and never from an
// operator.
type Params struct {
	// Min, Start and Max are the lowest, the initial and the highest concurrency limit: 1 <= Min <= Start <= Max. Min ensures that
	// enough responses arrive to keep adapting the limit.
	Min, Start, Max int
	// Queue is how many requests may wait when the limit is reached, and Wait is how long each may wait. Zero disables waiting.
	Queue int
	Wait  time.Duration
	// Shares reserves capacity for important requests. It gives each priority class the fraction of the limit up to which its requests
	// are admitted. For example, a class with 0.8 is admitted only while all requests in flight use less than 80 % of the limit. Each
	// share is above 0, at most 1, and no greater than that of a higher priority.
	Shares [Classes]float64
}

// DefaultParams returns settings for a module or a service of unknown capacity.
func DefaultParams() Params {
	return Params{
		Min:    8,                     // a few slow requests must not block all others
		Start:  32,                    // enough for most targets before the first measurement
		Max:    1024,                  // bounded by what a connection and its memory can handle
		Queue:  16,                    // enough for a burst that arrives in one packet
		Wait:   50 * time.Millisecond, // beyond this, a retry is faster than waiting
		Shares: [Classes]float64{Critical: 1, Write: 0.95, Read: 0.85, Anonymous: 0.70},
	}
}
