package telemetry

import (
	"log/slog"
	"sync"
	"time"

	"holon/cmd/internal/admin"
)

// LogLevel is the level of the log, which may change while the node runs.
type LogLevel struct {
	slog.LevelVar

	mu sync.Mutex
	// back ends a loan: it sets own, the level from before it, at until.
	back  *time.Timer
	own   slog.Level
	until time.Time
	// ended is told when a loan is over, with the level from now on; it may be nil.
	ended func(slog.Level)
}

// Change sets the level, for a while or for good when that is 0. After several loans comes the level from before the
// first.
func (l *LogLevel) Change(level slog.Level, loan time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.back == nil {
		l.own = l.Level()
	} else {
		l.back.Stop() // one that runs already finds that it is not the last
	}
	l.Set(level)
	l.back, l.until = nil, time.Time{}
	if loan == 0 {
		return
	}
	l.until = time.Now().Add(loan).UTC().Truncate(time.Second)
	var timer *time.Timer
	timer = time.AfterFunc(loan, func() {
		l.mu.Lock()
		last := l.back == timer
		if last {
			l.Set(l.own)
			l.back, l.until = nil, time.Time{}
		}
		own := l.own
		l.mu.Unlock()
		if last && l.ended != nil {
			l.ended(own)
		}
	})
	l.back = timer
}

// Settle ends a loan for good; a node that stops leaves no timer behind.
func (l *LogLevel) Settle() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.back != nil {
		l.back.Stop()
		l.back = nil
	}
}

// State returns the level, and when a temporary one ends.
func (l *LogLevel) State() admin.LogLevelStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := admin.LogLevelStatus{Level: admin.LogLevelName(l.Level())}
	if l.back != nil {
		until := l.until
		s.Until, s.RevertsTo = &until, admin.LogLevelName(l.own)
	}
	return s
}
