package telemetry

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"testing"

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
