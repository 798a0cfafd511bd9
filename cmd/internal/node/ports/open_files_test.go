package ports

import (
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFitConnsToFileLimit(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	for _, c := range []struct {
		asked int
		files uint64
		want  int
	}{{10_000, 1 << 20, 10_000}, {10_000, 10_192, 10_000}, {10_000, 1024, 832}, {10_000, 256, 64}, {10, 1024, 10}} {
		got, err := fitConnsToFileLimit(log, c.asked, c.files, 192)
		require.NoError(t, err)
		require.Equal(t, c.want, got)
	}
	_, err := fitConnsToFileLimit(log, 10_000, 255, 192)
	require.ErrorContains(t, err, "may open 255 files, but this node needs at least 256")
}
