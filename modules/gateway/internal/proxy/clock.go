package proxy

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// errLate says that an upstream was silent for longer than the route lets it be.
var errLate = errors.New("the service was silent for too long")

// clock measures the silence of an upstream alone, until its answer begins and within it: it stands still while the client is
// waited for, which has a time of its own, and begins anew with each piece that came or went.
type clock struct {
	lasts time.Duration
	late  context.CancelCauseFunc
	began time.Time
	// since is when the upstream got its turn, counted from began. The timer looks at it when it fires, so that a piece costs next
	// to nothing.
	since atomic.Int64
	// paused is in how many directions the client is waited for: the request body and the response may flow at once.
	paused atomic.Int32

	mu    sync.Mutex
	timer *time.Timer
	ended bool
}

func newClock(lasts time.Duration, late context.CancelCauseFunc) *clock {
	c := &clock{lasts: lasts, late: late, began: time.Now()}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.timer = time.AfterFunc(lasts, c.look)
	return c
}

// look ends the request, or comes back when its time may be over.
func (c *clock) look() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ended {
		return
	}
	left := c.lasts
	if c.paused.Load() == 0 {
		left -= time.Since(c.began) - time.Duration(c.since.Load())
	}
	if left > 0 {
		c.timer.Reset(left)
		return
	}
	c.late(errLate)
}

// pause stops it while the client is waited for, until resume.
func (c *clock) pause() { c.paused.Add(1) }

// resume ends one pause.
func (c *clock) resume() {
	c.restart()
	c.paused.Add(-1)
}

// restart gives the upstream its whole time again.
func (c *clock) restart() { c.since.Store(int64(time.Since(c.began))) }

// stop ends it.
func (c *clock) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = true
	c.timer.Stop()
}
