package kafka

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWarnsOnceAboutATransactionThatStaysOpen(t *testing.T) {
	var logged strings.Builder
	watcher := newBoundsWatcher("in", slog.New(slog.NewTextHandler(&logged, nil)))
	var now time.Time
	for i, step := range []struct {
		readableEnd, end int64
		warnings         int
	}{
		{5, 5, 0}, {5, 5, 0}, // the partition is idle
		{5, 6, 0}, {7, 9, 0}, // two short transactions
		{7, 9, 1}, {7, 12, 1},
		{13, 14, 1}, {13, 14, 2},
	} {
		now = now.Add(openTransactionTimeout)
		watcher.reportOpenTransactions(now, map[int32]int64{3: step.readableEnd}, map[int32]int64{3: step.end})
		require.Equal(t, step.warnings, strings.Count(logged.String(), "an open transaction"), "step %d", i)
	}
	require.Contains(t, logged.String(), "topic=in partition=3 offset=7")
}
