package storagetest

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
)

// GatherMetrics returns the values of counters and gauges and the counts of histograms, by name and labels.
func GatherMetrics(t testing.TB, from prometheus.Gatherer) map[string]float64 {
	t.Helper()
	families, err := from.Gather()
	require.NoError(t, err)
	values := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			key := f.GetName()
			for _, l := range m.GetLabel() {
				key += " " + l.GetName() + "=" + l.GetValue()
			}
			values[key] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	return values
}

// Commits returns how many transactions were committed.
func Commits(t testing.TB, from prometheus.Gatherer) int {
	t.Helper()
	return int(GatherMetrics(t, from)["holon_storage_commits_total module=order"])
}

func MustRead(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	return b
}

// LogBuffer is a log that a test may read while it is written.
type LogBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *LogBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *LogBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// BufferLogger returns a logger and the buffer to which it writes.
func BufferLogger() (*slog.Logger, *LogBuffer) {
	var text LogBuffer
	return slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug})), &text
}

// WithCallers runs call on 16 goroutines, rounds times on each, with a different number each time.
func WithCallers(rounds int, call func(i int)) {
	var all sync.WaitGroup
	for caller := range 16 {
		all.Go(func() {
			for round := range rounds {
				call(caller*rounds + round)
			}
		})
	}
	all.Wait()
}

// ClosedStore makes a store with a row, closes it, and returns its id.
func ClosedStore(t *testing.T, p moduledb.Params) (id string) {
	t.Helper()
	s := NewStore(t, p)
	require.NoError(t, s.Open(t.Context()))
	require.NoError(t, s.Insert(t.Context(), "a", s.StoreID()))
	require.NoError(t, s.Close(t.Context()))
	return s.StoreID()
}

var ErrOwn = errors.New("a reason of its own")
