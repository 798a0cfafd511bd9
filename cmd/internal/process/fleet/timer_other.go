//go:build !linux

package fleet

import "time"

// alarm sleeps on Go's own timers.
type alarm struct{}

func newAlarm() (alarm, error) { return alarm{}, nil }

func (alarm) sleep(d time.Duration) error {
	<-time.After(d)
	return nil
}

func (alarm) close() {}
