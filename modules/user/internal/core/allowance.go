package core

import "time"

// maxClockSkew is the largest difference between the clocks of replicas that the rate limits tolerate.
const maxClockSkew = time.Minute

// TokenBucket is a rate limit in the form of a token bucket: it allows Burst uses at once, and then one use per Interval. The module
// uses it to limit wrong passwords and mails.
//
// A TokenBucket holds no state. The caller stores one time, fullAt, at which the bucket is full again, and passes it to each method.
type TokenBucket struct {
	Burst    int
	Interval time.Duration
}

// TimeUntilAllowed returns the time until the next use is allowed, or 0 if it is allowed now.
func (a TokenBucket) TimeUntilAllowed(fullAt, now time.Time) time.Duration {
	return max(a.timeUntilFull(fullAt, now)-time.Duration(a.Burst-1)*a.Interval, 0)
}

// Take takes one token from the bucket. It returns the new time at which the bucket is full again, which the caller must store.
func (a TokenBucket) Take(fullAt, now time.Time) time.Time {
	return now.Add(a.timeUntilFull(fullAt, now) + a.Interval)
}

// timeUntilFull returns how long the token bucket needs to refill completely. fullAt is the stored time at which the bucket is full.
// An impossibly late fullAt must have come from a wrong clock, and is ignored.
func (a TokenBucket) timeUntilFull(fullAt, now time.Time) time.Duration {
	if remaining := fullAt.Sub(now); remaining > 0 && remaining <= time.Duration(a.Burst)*a.Interval+maxClockSkew {
		return remaining
	}
	return 0
}
