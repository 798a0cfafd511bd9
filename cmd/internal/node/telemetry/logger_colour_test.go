package telemetry

import (
	"bytes"
	"errors"
	"log/slog"
	"testing"

	"github.com/lmittmann/tint"
	"github.com/stretchr/testify/require"
)

func TestValuesDoNotSteerATerminal(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	const said = "/a\x1b[2Jb"
	slog.New(tint.NewTextHandler(&out, &tint.Options{ReplaceAttr: inert})).Warn("refused", "path", said, "err", errors.New(said), "all", []string{said})
	require.Contains(t, out.String(), "\x1b[", "the log has its own colours")
	require.NotContains(t, out.String(), "\x1b[2J")
	require.Equal(t, 3, bytes.Count(out.Bytes(), []byte("/a [2Jb")))
}
