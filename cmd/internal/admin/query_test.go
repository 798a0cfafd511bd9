package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal"
)

func TestParseTimeOrAge(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 23, 5, 6, 7, 0, time.UTC)
	for text, want := range map[string]time.Time{
		"":                            {},
		"0s":                          now,
		"90s":                         now.Add(-90 * time.Second),
		"1h30m":                       now.Add(-90 * time.Minute),
		"3d":                          now.AddDate(0, 0, -3),
		"2026-11-23T05:06:07Z":        now,
		"2026-11-23T05:06:07.000Z":    now,
		"2026-11-23T06:06:07.5+01:00": now.Add(500 * time.Millisecond),
		terminal.Timestamp(now.Add(time.Millisecond)): now.Add(time.Millisecond),
	} {
		got, err := ParseTimeOrAge(text, now)
		require.NoError(t, err, text)
		require.True(t, want.Equal(got), "%s: %s", text, got)
	}
	for _, text := range []string{"yesterday", "2h ago", "-2h", "-1d", "1.5d", "d", "99999999d", "2026-11-23", "7"} {
		_, err := ParseTimeOrAge(text, now)
		require.ErrorContains(t, err, "is not a time", text)
	}
}
