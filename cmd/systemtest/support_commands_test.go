package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/program"
)

// runHolon runs a command as a process, requires that it succeeds, and returns its output.
func runHolon(t *testing.T, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), binary, append(args, "--config", "none")...)
	c.Env = nodetest.CleanEnv()
	out, err := c.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

// runCLIInDir runs a command on a data dir in this process, requires an exit code, and returns the output.
func runCLIInDir(t *testing.T, dir string, code int, args ...string) string {
	t.Helper()
	var out lockedBuffer
	args = append(args, "--config", "none", "--data-dir", dir)
	require.Equal(t, code, cli.Run(t.Context(), args, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out}), "%s: %s", strings.Join(args, " "), &out)
	return out.String()
}

// runCLI runs a command on a data dir in this process, requires an exit code, and returns the output.
func runCLI(t testing.TB, code int, dir string, args ...string) string {
	t.Helper()
	return runProgramCLI(t, testedProgram, code, dir, args...)
}

// runProgramCLI is runCLI for another program.
func runProgramCLI(t testing.TB, p program.Program, code int, dir string, args ...string) string {
	t.Helper()
	var out lockedBuffer
	args = append(args, "--config", "none", "--data-dir", dir)
	require.Equal(t, code, cli.Run(t.Context(), args, program.CommandEnvironment{Program: p, Out: &out, Err: &out}), "%v: %s", args, &out)
	return out.String()
}

// runCLIArgs is runCLI without the added --config and --data-dir.
func runCLIArgs(t *testing.T, code int, args ...string) string {
	t.Helper()
	var out lockedBuffer
	require.Equal(t, code, cli.Run(t.Context(), args, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &out}), "%v: %s", args, &out)
	return out.String()
}

// execInDir runs any executable in a folder, and returns its output and exit code.
func execInDir(t *testing.T, dir string, env []string, args ...string) (string, int) {
	t.Helper()
	c := exec.CommandContext(t.Context(), args[0], args[1:]...)
	c.Dir, c.Env = dir, append(nodetest.CleanEnv(), env...)
	out, err := c.CombinedOutput()
	require.NotNil(t, c.ProcessState, "%v", err)
	return string(out), c.ProcessState.ExitCode()
}

// commandOutput runs a command as a process in a new folder, with extra environment variables. It returns the output whether the
// command succeeds or not.
func commandOutput(t *testing.T, variables []string, args ...string) string {
	t.Helper()
	c := exec.CommandContext(t.Context(), binary, args...)
	c.Dir, c.Env = t.TempDir(), append(nodetest.CleanEnv(), append(variables, "HOLON_CONFIG=none")...)
	out, _ := c.CombinedOutput()
	require.NotEmpty(t, out, "%v", args)
	return string(out)
}

// writeConfig atomically writes holon.yaml in dir, and returns its path.
func writeConfig(t testing.TB, dir, text string) string {
	t.Helper()
	path := filepath.Join(dir, "holon.yaml")
	require.NoError(t, os.WriteFile(path+".new", []byte(text), 0o600))
	require.NoError(t, os.Rename(path+".new", path), "a node may be reading it")
	return path
}
