package core

import "time"

// maxClockSkew is how far the clocks of replicas may disagree about an allowance.
const maxClockSkew = time.Minute

// Allowance lets something happen Most times at once, and then once Every so often. Its whole state is one time, fullAt, from which on
// all of it is left again. The limits on wrong passwords and on mails are such.
type Allowance struct {
	Burst    int
	Interval time.Duration
}

// Wait returns how long it takes until one is left, 0 if one is.
func (a Allowance) Wait(fullAt, now time.Time) time.Duration {
	return max(a.timeUntilFull(fullAt, now)-time.Duration(a.Burst-1)*a.Interval, 0)
}

// Take uses one, and returns the new fullAt.
func (a Allowance) Take(fullAt, now time.Time) time.Time {
	return now.Add(a.timeUntilFull(fullAt, now) + a.Interval)
}

// timeUntilFull ignores a time that only a wrong clock can have set.
func (a Allowance) timeUntilFull(fullAt, now time.Time) time.Duration {
	if owed := fullAt.Sub(now); owed > 0 && owed <= time.Duration(a.Burst)*a.Interval+maxClockSkew {
		return owed
	}
	return 0
}
