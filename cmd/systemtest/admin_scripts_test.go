package systemtest

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/modules/modulestest"
	"holon/transport/runtime/testkit/testenv"
)

// TestScripts checks the output of the command lines in testdata/script.
func TestScripts(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir: filepath.Join("testdata", "script"), UpdateScripts: modulestest.Updating(),
		Setup: func(e *testscript.Env) error {
			if t := e.T().(testing.TB); !slices.Contains([]string{"TestScripts/describe", "TestScripts/config", "TestScripts/version"}, t.Name()) {
				testenv.Slow(t)
			}
			e.Setenv("HOME", e.WorkDir)
			e.Setenv("XDG_CONFIG_HOME", filepath.Join(e.WorkDir, "config"))
			return nil
		},
	})
}

// TestExitCodes checks the exit codes that scripts and supervisors rely on. TestDataDirInUse covers 75.
func TestExitCodes(t *testing.T) {
	t.Parallel()
	corrupt, foreign := t.TempDir(), t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(corrupt, "user.db"), []byte("no database at all, but long enough to look like a file"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(foreign, "holon.yaml"), []byte("htp: {}"), 0o600))
	for name, row := range map[string]struct {
		code int
		args []string
		says string
	}{
		"done":            {0, []string{"version"}, "holon "},
		"unknown command": {64, []string{"rnu"}, "did you mean run"},
		"unknown flag":    {64, []string{"run", "--nmae", "x"}, "did you mean --name"},
		"both unknown":    {64, []string{"status", "--data-dir", "x"}, "did you mean health"},
		"argument":        {64, []string{"completion", "bash", "extra"}, "holon completion bash --help"},
		"corrupt data":    {65, []string{"run", "--config", "none", "--data-dir", corrupt, "--http-addr", "127.0.0.1:0", "--admin-addr", "127.0.0.1:0"}, "holon restore --from BACKUP --replace --data-dir"},
		"configuration":   {78, []string{"run", "--config", filepath.Join(foreign, "holon.yaml")}, "did you mean \"http\""},
		"failed":          {1, []string{"health", "--config", "none", "--data-dir", t.TempDir()}, "no node runs"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var out lockedBuffer
			code := cli.Run(t.Context(), row.args, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out})
			require.Equal(t, row.code, code, out.String())
			require.Contains(t, out.String(), row.says)
		})
	}
	raw, err := os.ReadFile(filepath.Join(corrupt, "user.db"))
	require.NoError(t, err)
	require.Contains(t, string(raw), "no database at all", "the file stays as it is")
}
