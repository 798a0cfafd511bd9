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
	// revertTimer ends a loan: it sets own, the level from before it, at until.
	revertTimer *time.Timer
	baseLevel   slog.Level
	revertAt    time.Time
	// onRevert is told when a loan is over, with the level from now on; it may be nil.
	onRevert func(slog.Level)
}

// Change sets the level, for a while or for good when that is 0. After several loans comes the level from before the
// first.
func (l *LogLevel) Change(level slog.Level, duration time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.revertTimer == nil {
		l.baseLevel = l.Level()
	} else {
		l.revertTimer.Stop() // one that runs already finds that it is not the last
	}
	l.Set(level)
	l.revertTimer, l.revertAt = nil, time.Time{}
	if duration == 0 {
		return
	}
	l.revertAt = time.Now().Add(duration).UTC().Truncate(time.Second)
	var timer *time.Timer
	timer = time.AfterFunc(duration, func() {
		l.mu.Lock()
		isCurrent := l.revertTimer == timer
		if isCurrent {
			l.Set(l.baseLevel)
			l.revertTimer, l.revertAt = nil, time.Time{}
		}
		restored := l.baseLevel
		l.mu.Unlock()
		if isCurrent && l.onRevert != nil {
			l.onRevert(restored)
		}
	})
	l.revertTimer = timer
}

// StopTimer ends a loan for good; a node that stops leaves no timer behind.
func (l *LogLevel) StopTimer() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.revertTimer != nil {
		l.revertTimer.Stop()
		l.revertTimer = nil
	}
}

// State returns the level, and when a temporary one ends.
func (l *LogLevel) State() admin.LogLevelStatus {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := admin.LogLevelStatus{Level: admin.LogLevelName(l.Level())}
	if l.revertTimer != nil {
		until := l.revertAt
		s.Until, s.RevertsTo = &until, admin.LogLevelName(l.baseLevel)
	}
	return s
}
