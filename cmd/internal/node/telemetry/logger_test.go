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
	"holon/configs/runtime/loader"
)

// TestLogHasNoControlCharacters checks that neither log format passes a control character from a value to the terminal.
func TestLogHasNoControlCharacters(t *testing.T) {
	t.Parallel()
	const name = "a\u009b31mb\u202ec\x1b[2Jd"
	for _, format := range []string{"text", "json"} {
		var out bytes.Buffer
		log, _, err := NewLogger(program.CommandEnvironment{Err: &out}, loader.Log{Level: "info", Format: format})
		require.NoError(t, err)
		log.Info("signed in "+name, slog.String("name", name), slog.Any("err", "x"+name))
		for _, unseen := range []string{"\u009b", "\u202e", "\x1b"} {
			require.NotContains(t, out.String(), unseen, format)
		}
		if format == "json" {
			var entry map[string]string
			require.NoError(t, json.Unmarshal(out.Bytes(), &entry))
			require.Equal(t, name, entry["name"])
		}
	}
}

func TestLogValuesHaveNoEscapes(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	const text = "/a\x1b[2Jb"
	slog.New(tint.NewTextHandler(&out, &tint.Options{ReplaceAttr: formatTextAttr})).Warn("refused", "path", text, "err", errors.New(text), "all", []string{text})
	require.Contains(t, out.String(), "\x1b[", "the log has its own colours")
	require.NotContains(t, out.String(), "\x1b[2J")
	require.Equal(t, 3, bytes.Count(out.Bytes(), []byte("/a [2Jb")))
}
