package systemtest

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

func TestBackupSettingsAreChecked(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	for _, verb := range [][]string{{"config", "validate"}, {"run", "--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0"}} {
		said := typed(t, exit.Config, dir, append(verb, "--backup-to", "s3://ada:hunter2@bucket/holon")...)
		require.Contains(t, said, "backup.to from flag --backup-to")
		require.Contains(t, said, "set backup.s3.access_key")
		require.NotContains(t, said, "hunter2")
	}
	validate := func(to string) string {
		return typed(t, exit.OK, filepath.Join(dir, "not", "yet"), "config", "validate", "--backup-to", to)
	}
	require.Contains(t, validate(t.TempDir()), "is on the same disk as the data dir")
	require.Contains(t, validate(filepath.Join(dir, "unmounted")), "does not exist: mount its disk")
	require.NotContains(t, validate("/dev"), "warning")
}
