//go:build !linux

package postgrestest

import "time"

// preciseTimer sleeps on Go's own timers.
type preciseTimer struct{}

func newPreciseTimer() (preciseTimer, error) { return preciseTimer{}, nil }

func (preciseTimer) sleep(d time.Duration) error {
	time.Sleep(d)
	return nil
}

func (preciseTimer) close() {}
