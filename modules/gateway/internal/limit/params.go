package limit

import (
	"fmt"
	"time"
)

// Params configures a Concurrency.
type Params struct {
	// Min, Start and Max are the lowest, the initial and the highest limit: 1 <= Min <= Start <= Max. Below Min, there would be too
	// few responses to adapt the limit.
	Min, Start, Max int
	// Queue is how many requests may wait when the limit is reached, and Wait is how long each may wait. Zero disables waiting.
	Queue int
	Wait  time.Duration
	// Shares has a fraction of the limit for each class. A request is admitted only while the total in flight is below that fraction.
	// Each share is above 0, at most 1, and no greater than that of a more important class.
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

// The upper limits for Params.
const (
	maxLimit     = 100_000
	maxQueue     = 1024
	maxQueueWait = 10 * time.Second
)

// Validate returns an error that names the first invalid field and its allowed range.
func (p Params) Validate() error {
	if p.Min < 1 || p.Start < p.Min || p.Max < p.Start || p.Max > maxLimit {
		return fmt.Errorf("concurrency: min %d, start %d, max %d are not in this order between 1 and %d", p.Min, p.Start, p.Max, maxLimit)
	}
	if p.Queue < 0 || p.Queue > maxQueue {
		return fmt.Errorf("concurrency: queue %d is not between 0 and %d", p.Queue, maxQueue)
	}
	if p.Wait < 0 || p.Wait > maxQueueWait {
		return fmt.Errorf("concurrency: wait %s is not between 0 and %s", p.Wait, maxQueueWait)
	}
	maxShare := 1.0
	for class, share := range p.Shares {
		// The negated condition also rejects NaN.
		if !(share > 0 && share <= maxShare) {
			return fmt.Errorf("concurrency: the share %v of %s is not over 0 and up to %v", share, Class(class), maxShare)
		}
		maxShare = share
	}
	return nil
}
