package data

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParseInstant(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 12, 26, 18, 0, 5, 0, time.FixedZone("CET", 3600))
	for typed, ago := range map[string]time.Duration{
		"2026-12-26 17:00:05": time.Hour, "2026-12-26T17:00:05": time.Hour, "2026-12-26 17:00:04.5": time.Hour + 500*time.Millisecond, "2026-12-26 18:00": 5 * time.Second,
		"2026-12-26T17:00:05Z": 0, "2026-12-26 17:00:05+01:00": time.Hour, "90s": 90 * time.Second, "2d": 48 * time.Hour,
	} {
		at, err := parseInstant(typed, now)
		require.NoError(t, err)
		require.Equal(t, ago, now.Sub(at), typed)
	}
	for _, typed := range []string{"", "17:00", "2026-12-26", "-1h", "0001-01-01T00:00:00Z"} {
		_, err := parseInstant(typed, now)
		require.ErrorContains(t, err, "is not a time", typed)
	}
}

func TestProgressOfALargeRestore(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	showProgress(&out)(1, progressFrom-1)
	require.Empty(t, out.String())
	show := showProgress(&out)
	for done := range int64(1025) {
		show(done<<20, 1<<30)
	}
	require.Equal(t, 11, strings.Count(out.String(), "\n"))
	require.Contains(t, out.String(), "reading the backup: 90 % of 1 GiB\nread all 1 GiB")
}
