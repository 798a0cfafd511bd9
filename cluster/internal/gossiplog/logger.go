// Package gossiplog is the log of the cluster.
package gossiplog

import (
	"context"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"time"

	"holon/transport/wake"
)

const (
	// queueSize is how many lines wait for a slow log; more are dropped, because who writes them holds memberlist's locks.
	queueSize = 64
	// maxKinds bounds the kinds of lines that are told apart.
	maxKinds = 64
	// minInterval and maxInterval are how long a kind of line is silent after one was written; it doubles while lines keep coming.
	minInterval, maxInterval = time.Second, 10 * time.Minute
)

// Logger takes log lines, memberlist's among them, and writes each kind seldom: what a peer can cause it can cause without
// end. Nothing here waits for the log.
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

func New(log *slog.Logger, onGarbage func()) *Logger {
	return &Logger{log: log, onGarbage: onGarbage, queue: make(chan entry, queueSize),
		throttle: wake.LogThrottle[string]{Interval: wake.Backoff{Min: minInterval, Max: maxInterval}, MaxKeys: maxKinds}}
}

func (l *Logger) Start() {
	l.group.Go(func() {
		for e := range l.queue {
			l.log.Log(context.Background(), e.level, e.message, e.attrs...) //nolint:sloglint // all messages are constants
		}
	})
}

// Stop returns when all lines are written; later ones are dropped.
func (l *Logger) Stop() {
	l.mu.Lock()
	if !l.stopped {
		l.stopped = true
		close(l.queue)
	}
	l.mu.Unlock()
	l.group.Wait()
}

func (l *Logger) Debug(kind, message string, attrs ...any) {
	l.add(kind, entry{slog.LevelDebug, message, attrs})
}

func (l *Logger) Info(kind, message string, attrs ...any) {
	l.add(kind, entry{slog.LevelInfo, message, attrs})
}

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

// garbagePattern are the beginnings of memberlist's words for what cannot be a message of a node.
var garbagePattern = regexp.MustCompile(`(?i)^(failed to (receive|decode|read remote|decompress)|received invalid|msg type|missing message|` +
	`got invalid checksum|decrypt packet|discarding|unable to decode|unexpected double|.*label)`)

// variablePattern is what differs between lines of one kind.
var variablePattern = regexp.MustCompile(`\S*[0-9~@:'"(\[]\S*`)

// Write takes a line of memberlist's logger: "[LEVEL] memberlist: text".
func (l *Logger) Write(b []byte) (int, error) {
	level, text := slog.LevelInfo, strings.TrimSpace(string(b[:min(len(b), 500)]))
	if levelName, message, ok := strings.Cut(strings.TrimPrefix(text, "["), "] "); ok && text[0] == '[' {
		level, text = parseLevel(levelName), strings.TrimPrefix(message, "memberlist: ")
	}
	if level >= slog.LevelWarn && garbagePattern.MatchString(text) {
		l.onGarbage()
	}
	// Of refused nodes this package speaks itself, and with fewer words.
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
