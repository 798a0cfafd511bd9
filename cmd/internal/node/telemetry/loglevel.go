package telemetry

import (
	"log/slog"
	"sync"
	"time"

	"holon/cmd/internal/admin"
)

// LogLevel is the log's level, which an operator can change while the node runs, permanently or temporarily.
type LogLevel struct {
	slog.LevelVar

	mu sync.Mutex
	// revertTimer restores baseLevel at the time revertAt. It is nil unless a temporary level is active.
	revertTimer *time.Timer
	baseLevel   slog.Level
	revertAt    time.Time
	// onRevert is called with the restored level when a temporary level expires. It may be nil.
	onRevert func(slog.Level)
}

// Change sets the log level for the given duration, or permanently if duration is 0. If temporary changes overlap, the level finally
// returns to its value from before the first change.
func (l *LogLevel) Change(level slog.Level, duration time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.revertTimer == nil {
		l.baseLevel = l.Level()
	} else {
		l.revertTimer.Stop() // if it has already fired, its function finds that it is no longer current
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

// StopRevertTimer cancels the pending return to the base level, so that a stopped node leaves no timer running.
func (l *LogLevel) StopRevertTimer() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.revertTimer != nil {
		l.revertTimer.Stop()
		l.revertTimer = nil
	}
}

// State returns the current level. For a temporary level it also returns the expiry time and the level that follows.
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
