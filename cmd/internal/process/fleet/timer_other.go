//go:build !linux

package fleet

import "time"

// preciseTimer sleeps on Go's own timers. Only Linux has a more precise version.
type preciseTimer struct{}

func newPreciseTimer() (preciseTimer, error) { return preciseTimer{}, nil }

func (preciseTimer) sleep(d time.Duration) error {
	<-time.After(d)
	return nil
}

func (preciseTimer) close() {}
