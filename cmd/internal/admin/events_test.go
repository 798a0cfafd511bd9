package admin

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal"
)

func TestTableCells(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 11, 23, 5, 6, 7, 0, time.UTC)
	require.Equal(t, "a b  [31mc", terminal.Printable("a\nb \x1b[31mc"))
	require.Equal(t, "short", terminal.TruncateForCell("short"))
	require.Len(t, []rune(terminal.TruncateForCell(string(make([]rune, 100)))), 60)
	require.Equal(t, "-", terminal.Ago(time.Time{}, now))
	require.Equal(t, "1m30s", terminal.Ago(now.Add(-90*time.Second), now))
	require.Equal(t, "0s", terminal.Ago(now.Add(time.Second), now), "another clock is a little ahead")
	require.Equal(t, "-", DeliveryStatus{}.FormatNextAttempt(now))
	require.Equal(t, "now", DeliveryStatus{Due: now}.FormatNextAttempt(now))
	require.Equal(t, "in 2m0s", DeliveryStatus{Due: now.Add(2 * time.Minute)}.FormatNextAttempt(now))
	require.Equal(t, "-", DeliveryStatus{}.FormatSubscriber())
	require.Equal(t, "a.b (replay)", DeliveryStatus{Subscriber: "a.b", Replay: "x"}.FormatSubscriber())
	require.Equal(t, "a-b=c", terminal.ShellQuote("a-b=c"))
	require.Equal(t, `'it'\''s $5'`, terminal.ShellQuote("it's $5"))
	require.Equal(t, "''", terminal.ShellQuote(""))
}
