// Package gossiplog provides the throttled, non-blocking [Logger] of package cluster, which also adapts memberlist's log to slog. It
// is holon's machinery.
package gossiplog

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"time"

	"holon/transport/runtime/wake"
)

const (
	// queueSize is how many entries can wait for a slow log. Further entries are dropped, because their writers may hold memberlist's
	// locks.
	queueSize = 64
	// maxKinds limits the memory for throttling: at most this many kinds of log messages have their own rate limit.
	maxKinds = 64
	// Repeated log messages are throttled. After a message is written, messages of the same kind are dropped for minInterval. The
	// interval doubles up to maxInterval while they keep coming.
	minInterval, maxInterval = time.Second, 10 * time.Minute
)

// Logger writes log entries from a background goroutine, so that callers never wait for the log. It throttles repeated entries,
// because a peer can trigger the same entry without end. Entries count as repeats if the caller passes the same kind.
type Logger struct {
	log       *slog.Logger
	onGarbage func()
	throttle  wake.LogThrottle[string]
	queue     chan entry
	group     sync.WaitGroup

	mu      sync.Mutex
	stopped bool
}

type entry struct {
	level   slog.Level
	message string
	attrs   []any
}

// New returns a Logger that writes to log. It calls onGarbage each time memberlist logs that it has received something other than
// valid gossip.
func New(log *slog.Logger, onGarbage func()) *Logger {
	return &Logger{log: log, onGarbage: onGarbage, queue: make(chan entry, queueSize),
		throttle: wake.LogThrottle[string]{Interval: wake.Backoff{Min: minInterval, Max: maxInterval}, MaxKeys: maxKinds}}
}

// Start starts the goroutine that writes the queued entries.
func (l *Logger) Start() {
	l.group.Go(func() {
		for e := range l.queue {
			l.log.Log(context.Background(), e.level, e.message, e.attrs...) //nolint:sloglint // all messages are constants
		}
	})
}

// Stop returns when all queued entries are written. Later entries are dropped.
func (l *Logger) Stop() {
	l.mu.Lock()
	if !l.stopped {
		l.stopped = true
		close(l.queue)
	}
	l.mu.Unlock()
	l.group.Wait()
}

// Debug queues a log entry at the debug level. It drops the entry if another with the same kind was logged recently.
func (l *Logger) Debug(kind, message string, attrs ...any) {
	l.add(kind, entry{slog.LevelDebug, message, attrs})
}

// Info queues a log entry at the info level. It drops the entry if another with the same kind was logged recently.
func (l *Logger) Info(kind, message string, attrs ...any) {
	l.add(kind, entry{slog.LevelInfo, message, attrs})
}

// Warn queues a warning. It drops the warning if another entry with the same kind was logged recently.
func (l *Logger) Warn(kind, message string, attrs ...any) {
	l.add(kind, entry{slog.LevelWarn, message, attrs})
}

func (l *Logger) add(kind string, e entry) {
	if !l.log.Enabled(context.Background(), e.level) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	suppressed, ok := l.throttle.Allow(kind)
	if !ok || l.stopped {
		return
	}
	if suppressed > 0 {
		e.attrs = append(e.attrs, "suppressed", suppressed)
	}
	select {
	case l.queue <- e:
	default:
	}
}

// garbagePattern matches memberlist's log messages about input that is not valid gossip.
var garbagePattern = regexp.MustCompile(`(?i)^(failed to (receive|decode|read remote|decompress)|received invalid|msg type|missing message|` +
	`got invalid checksum|decrypt packet|discarding|unable to decode|unexpected double|.*label)`)

// variablePattern matches the words that differ between messages of one kind, such as addresses and numbers.
var variablePattern = regexp.MustCompile(`\S*[0-9~@:'"(\[]\S*`)

// Write logs one line from memberlist's logger, which has the form "[LEVEL] memberlist: text".
func (l *Logger) Write(b []byte) (int, error) {
	level, text := slog.LevelInfo, strings.TrimSpace(string(b[:min(len(b), 500)]))
	if levelName, message, ok := strings.Cut(strings.TrimPrefix(text, "["), "] "); ok && text[0] == '[' {
		level, text = parseLevel(levelName), strings.TrimPrefix(message, "memberlist: ")
	}
	if level >= slog.LevelWarn && garbagePattern.MatchString(text) {
		l.onGarbage()
	}
	// Skip memberlist's message about a refused node. Package cluster logs a shorter message for that.
	if !strings.HasPrefix(text, "ignoring alive message") {
		kind := strings.Join(strings.Fields(variablePattern.ReplaceAllString(text, "")), " ")
		l.add("gossip "+kind[:min(len(kind), 40)], entry{level, "gossip", []any{"detail", text}})
	}
	return len(b), nil
}

func parseLevel(levelName string) slog.Level {
	switch levelName {
	case "ERR", "ERROR", "WARN":
		return slog.LevelWarn
	case "DEBUG":
		return slog.LevelDebug
	default:
		return slog.LevelInfo
	}
}
