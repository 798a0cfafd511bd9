package telemetry

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"testing"

	"github.com/lmittmann/tint"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/program"
	"holon/configs"
)

// TestLogIsVisible holds that no line of the log, for people or programs, has a character that a terminal would obey.
func TestLogIsVisible(t *testing.T) {
	t.Parallel()
	const name = "a\u009b31mb\u202ec\x1b[2Jd"
	for _, format := range []string{"text", "json"} {
		var out bytes.Buffer
		log, _, err := NewLogger(program.Environment{Err: &out}, configs.Log{Level: "info", Format: format})
		require.NoError(t, err)
		log.Info("signed in "+name, slog.String("name", name), slog.Any("err", "x"+name))
		for _, unseen := range []string{"\u009b", "\u202e", "\x1b"} {
			require.NotContains(t, out.String(), unseen, format)
		}
		if format == "json" {
			var line map[string]string
			require.NoError(t, json.Unmarshal(out.Bytes(), &line))
			require.Equal(t, name, line["name"])
		}
	}
}

func TestValuesDoNotSteerATerminal(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	const said = "/a\x1b[2Jb"
	slog.New(tint.NewTextHandler(&out, &tint.Options{ReplaceAttr: inert})).Warn("refused", "path", said, "err", errors.New(said), "all", []string{said})
	require.Contains(t, out.String(), "\x1b[", "the log has its own colours")
	require.NotContains(t, out.String(), "\x1b[2J")
	require.Equal(t, 3, bytes.Count(out.Bytes(), []byte("/a [2Jb")))
}
