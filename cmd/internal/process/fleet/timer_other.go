//go:build !linux

package fleet

import "time"

// alarm sleeps on Go's own timers.
type preciseTimer struct{}

func newPreciseTimer() (preciseTimer, error) { return preciseTimer{}, nil }

func (preciseTimer) sleep(d time.Duration) error {
	<-time.After(d)
	return nil
}

func (preciseTimer) close() {}
