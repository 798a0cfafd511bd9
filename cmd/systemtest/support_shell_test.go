package systemtest

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
)

// consoleBlock is a block of a page that shows commands and their output.
type consoleBlock struct{ commands []documentedCommand }

type documentedCommand struct{ line, output string }

// parseConsoleBlocks returns the blocks of a text that kind matches.
func parseConsoleBlocks(t *testing.T, kind *regexp.Regexp, text string) []consoleBlock {
	t.Helper()
	var out []consoleBlock
	for _, block := range kind.FindAllStringSubmatch(text, -1) {
		var c consoleBlock
		for line := range strings.Lines(block[1]) {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				c.commands = append(c.commands, documentedCommand{line: command})
				continue
			}
			require.NotEmpty(t, c.commands)
			c.commands[len(c.commands)-1].output += line
		}
		out = append(out, c)
	}
	return out
}

// outputMasks match the output that differs from run to run.
var outputMasks = []struct {
	is *regexp.Regexp
	as string
}{
	{regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`), "ID"},
	{regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z`), "TIME"},
	{regexp.MustCompile(`"trace_id":"[0-9a-f]{32}"`), `"trace_id":"TRACE"`},
	{regexp.MustCompile(`holon \S+  ready in [\d.]+m?s`), "holon V  ready in T"},
	{regexp.MustCompile(`127\.0\.0\.1:\d+`), "HOST"},
	{regexp.MustCompile(`[0-9a-z]{8}, alone`), "CLUSTER, alone"},
}

// maskOutput replaces the output that differs from run to run.
func maskOutput(text string) string {
	for _, v := range outputMasks {
		text = v.is.ReplaceAllString(text, v.as)
	}
	return strings.TrimSpace(strings.ReplaceAll(text, "\r", ""))
}

// shell is one bash process for all commands of a page, so that variables carry over as in a terminal.
type shell struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

// openShell starts a shell in a folder, with extra environment variables.
func openShell(t *testing.T, dir string, variables ...string) *shell {
	t.Helper()
	bash := exec.CommandContext(t.Context(), "bash")
	bash.Env, bash.Dir = append(nodetest.CleanEnv(), append(variables, "HOLON_CONFIG=none")...), dir
	return startShell(t, bash)
}

func startShell(t *testing.T, bash *exec.Cmd) *shell {
	t.Helper()
	in, err := bash.StdinPipe()
	require.NoError(t, err)
	out, err := bash.StdoutPipe()
	require.NoError(t, err)
	bash.Stderr = bash.Stdout
	require.NoError(t, bash.Start())
	return &shell{t: t, cmd: bash, in: in, out: bufio.NewReader(out)}
}

// close ends the shell, and requires exit code 0.
func (s *shell) close() {
	s.t.Helper()
	require.NoError(s.t, s.in.Close())
	require.NoError(s.t, s.cmd.Wait())
}

// fakeCheckout returns a folder where ./bin/holon is the binary, as after make build.
func fakeCheckout(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "bin"), 0o755))
	require.NoError(t, os.Symlink(binary, filepath.Join(dir, "bin", "holon")))
	return dir
}

const endOfOutput = "--- end of output ---"

func (s *shell) run(line string) string {
	s.t.Helper()
	_, err := io.WriteString(s.in, line+"\necho; echo '"+endOfOutput+"'\n")
	require.NoError(s.t, err)
	var out strings.Builder
	for {
		line, err := s.out.ReadString('\n')
		require.NoError(s.t, err, out.String())
		if strings.TrimSpace(line) == endOfOutput {
			return out.String()
		}
		out.WriteString(line)
	}
}

// expect runs a command, requires an exit code, and returns the output.
func (s *shell) expect(code int, line string) string {
	s.t.Helper()
	out, got, _ := strings.Cut(s.run("{ "+line+"; } </dev/null; echo \"exit code $?\""), "exit code ")
	require.Equal(s.t, strconv.Itoa(code), strings.TrimSpace(got), "%s: %s", line, out)
	return out
}
