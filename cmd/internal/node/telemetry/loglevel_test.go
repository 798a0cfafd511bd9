package telemetry

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTemporaryLogLevel(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &LogLevel{}
		l.Set(slog.LevelWarn)
		after := func(d time.Duration) string {
			<-time.After(d)
			synctest.Wait()
			return l.State().Level
		}
		l.Change(slog.LevelDebug, time.Minute)
		require.Equal(t, "debug", after(59*time.Second))
		require.Equal(t, "warn", l.State().RevertsTo)
		require.Equal(t, "warn", after(time.Second))

		l.Change(slog.LevelDebug, time.Minute)
		l.Change(slog.LevelError, time.Hour) // this also reverts to the level from before the first change
		require.Equal(t, "error", after(2*time.Minute))
		require.Equal(t, "warn", after(time.Hour))

		l.Change(slog.LevelDebug, time.Minute)
		l.Change(slog.LevelInfo, 0)
		require.Equal(t, "info", after(time.Hour))
		require.Nil(t, l.State().Until)

		l.Change(slog.LevelDebug, time.Minute)
		l.StopRevertTimer()
		require.Equal(t, "debug", after(time.Hour), "nothing is left to change it back")
	})
}
