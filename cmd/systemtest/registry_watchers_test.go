//go:build linux

package systemtest

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestRegistryWatchers checks that many watchers at one gateway each receive every change that is written through another.
func TestRegistryWatchers(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	size, writes := 200, 5
	if testenv.Proving() {
		size, writes = 2000, 20
	}
	r := startRegistries(t, 2)
	before := readUsage(r.nodes[0])
	watchers := make([]*registryWatcher, size)
	var started sync.WaitGroup
	slots := make(chan struct{}, 32)
	for i := range watchers {
		started.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			watchers[i] = startWatcher(r.url(0), r.key)
		})
	}
	started.Wait()
	t.Cleanup(func() {
		for _, w := range watchers {
			w.close()
		}
	})
	for i, w := range watchers {
		require.NoError(t, w.err, "watcher %d", i)
	}
	watched := readUsage(r.nodes[0])

	var took []time.Duration
	for n := range writes {
		id := fmt.Sprintf("change-%d", n)
		began := time.Now()
		r.lease(1, "watched", id, 60)
		for i, w := range watchers {
			at, err := w.awaitInstance(id)
			require.NoError(t, err, "watcher %d and %s", i, id)
			took = append(took, at.Sub(began))
		}
	}
	slices.Sort(took)
	after := readUsage(r.nodes[0])
	t.Logf("%d watchers, %d changes: seen after %s (p50), %s (p99), %s (at most); one has %d KiB while idle, %d KiB at the most", size, writes,
		percentile(took, 50), percentile(took, 99), percentile(took, 100), (watched.rss-before.rss)/size, (after.peak-before.rss)/size)
	t.Logf("before: %s; behind: %s", before, after)
}

func percentile(sorted []time.Duration, percent int) time.Duration {
	return sorted[min(len(sorted)*percent/100, len(sorted)-1)].Round(100 * time.Microsecond)
}

// registryWatcher is a connection to /registry/watch that records when it first receives each instance.
type registryWatcher struct {
	conn net.Conn
	err  error
	done chan struct{}
	mu   sync.Mutex
	// changed is closed and replaced whenever an instance arrives. seenAt has the first arrival of each, by id.
	changed chan struct{}
	seenAt  map[string]time.Time
}

// startWatcher opens a watch and waits for its snapshot.
func startWatcher(url, key string) *registryWatcher {
	w := &registryWatcher{done: make(chan struct{}), changed: make(chan struct{}), seenAt: make(map[string]time.Time)}
	if w.conn, w.err = net.Dial("tcp", strings.TrimPrefix(url, "http://")); w.err != nil {
		close(w.done)
		return w
	}
	_, w.err = fmt.Fprintf(w.conn, "GET /registry/watch HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nAccept: text/event-stream\r\n\r\n", key)
	resp, err := http.ReadResponse(bufio.NewReaderSize(w.conn, 1024), nil)
	if err != nil || w.err != nil || resp.StatusCode != http.StatusOK {
		w.err = errors.Join(err, w.err, fmt.Errorf("watch: %v", resp))
		close(w.done)
		return w
	}
	lines := bufio.NewReaderSize(resp.Body, 1024)
	for line := ""; w.err == nil && !strings.HasPrefix(line, "event: snapshot"); {
		line, w.err = lines.ReadString('\n')
	}
	go w.read(lines)
	return w
}

func (w *registryWatcher) read(lines *bufio.Reader) {
	defer close(w.done)
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return
		}
		now := time.Now()
		for rest := line; ; {
			_, after, found := strings.Cut(rest, `"id":"`)
			if !found {
				break
			}
			id, behind, _ := strings.Cut(after, `"`)
			rest = behind
			w.mu.Lock()
			if _, known := w.seenAt[id]; !known {
				w.seenAt[id] = now
			}
			close(w.changed)
			w.changed = make(chan struct{})
			w.mu.Unlock()
		}
	}
}

// awaitInstance waits until the watcher has received an instance, and returns when that was.
func (w *registryWatcher) awaitInstance(id string) (time.Time, error) {
	for late := time.After(time.Minute); ; {
		w.mu.Lock()
		at, known := w.seenAt[id]
		turned := w.changed
		w.mu.Unlock()
		if known {
			return at, nil
		}
		select {
		case <-turned:
		case <-w.done:
			return at, fmt.Errorf("the stream has ended")
		case <-late:
			return at, fmt.Errorf("it was never told")
		}
	}
}

func (w *registryWatcher) close() {
	if w.conn != nil {
		_ = w.conn.Close()
		<-w.done
	}
}
