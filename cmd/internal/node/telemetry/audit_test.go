package telemetry

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestAuditLog checks that entries with AuditKey are recorded at any log level, and that the files stay within their limits.
func TestAuditLog(t *testing.T) {
	t.Parallel()
	var shown strings.Builder
	audit, dir := new(AuditLog), t.TempDir()
	log := slog.New(AuditHandler{Handler: slog.NewTextHandler(&shown, &slog.HandlerOptions{Level: slog.LevelError}), Audit: audit}).With("node", "n1")
	log.Info("early", AuditKey, "join")
	require.NoError(t, audit.Open(dir))
	log.Info("marked", AuditKey, "join", "who", "n2")
	log.Warn("not marked")
	text, err := os.ReadFile(filepath.Join(dir, AuditFile))
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(string(text), "\n"), "%s", text)
	require.Contains(t, string(text), `"msg":"marked","node":"n1","audit":"join","who":"n2"`)
	require.Empty(t, shown.String())

	filler := strings.Repeat("x", maxAuditFileSize/3)
	for i := range 30 {
		log.Info("line", AuditKey, "test", "n", i, "text", filler)
	}
	require.NoError(t, audit.Close())
	log.Info("late", AuditKey, "join")
	files, err := filepath.Glob(filepath.Join(dir, AuditFile+"*"))
	require.NoError(t, err)
	require.Len(t, files, 1+maxRotatedAuditFiles)
	for _, f := range files {
		info, err := os.Stat(f)
		require.NoError(t, err)
		require.LessOrEqual(t, info.Size(), int64(maxAuditFileSize))
	}
	newest, err := os.ReadFile(filepath.Join(dir, AuditFile))
	require.NoError(t, err)
	require.Contains(t, string(newest), `"n":29,`)
	require.NotContains(t, string(newest), "late")
}
