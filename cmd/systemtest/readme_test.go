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
	"holon/modules/modulestest/testenv"
)

// console is a block of README.md or the tutorial that shows commands and what they print.
type console struct{ commands []shownCommand }

type shownCommand struct{ line, output string }

var journeyBlock = regexp.MustCompile("(?s)<!-- journey -->\n```console\n(.*?)```")

func readmeJourney(t *testing.T) []console {
	t.Helper()
	readme, err := os.ReadFile(filepath.Join("..", "..", "README.md"))
	require.NoError(t, err)
	tutorial, err := os.ReadFile(filepath.Join("..", "..", "docs", "tutorial.md"))
	require.NoError(t, err)
	return blocksOf(t, journeyBlock, string(readme)+string(tutorial))
}

// blocksOf returns the commands of a text that stand in certain blocks.
func blocksOf(t *testing.T, kind *regexp.Regexp, text string) []console {
	t.Helper()
	var out []console
	for _, block := range kind.FindAllStringSubmatch(text, -1) {
		var c console
		for line := range strings.Lines(block[1]) {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				c.commands = append(c.commands, shownCommand{line: command})
				continue
			}
			require.NotEmpty(t, c.commands)
			c.commands[len(c.commands)-1].output += line
		}
		out = append(out, c)
	}
	return out
}

// What differs from run to run.
var varying = []struct {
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

func steady(text string) string {
	for _, v := range varying {
		text = v.is.ReplaceAllString(text, v.as)
	}
	return strings.TrimSpace(strings.ReplaceAll(text, "\r", ""))
}

// shell is one bash for the whole journey, as a person has one terminal.
type shell struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Reader
}

// openShell starts one in a folder, with variables beside those of the test.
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

// end has it exit, which it does well.
func (s *shell) end() {
	s.t.Helper()
	require.NoError(s.t, s.in.Close())
	require.NoError(s.t, s.cmd.Wait())
}

// checkout is a folder where ./bin/holon is the binary, as after make build.
func checkout(t *testing.T) string {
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

// TestReadme types the commands of the README and of the tutorial and compares what they print.
func TestReadme(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	for _, tool := range []string{"bash", "curl", "sed"} {
		if _, err := exec.LookPath(tool); err != nil {
			require.Empty(t, os.Getenv("CI"), "CI needs %s", tool)
			t.Skipf("the README's commands need %s", tool)
		}
	}
	blocks := readmeJourney(t)
	dir := t.TempDir()
	addr := nodetest.ReserveAddr(t)
	node := start(t, dir, "--name", "laptop", "--http-addr", addr)
	require.Contains(t, steady(strings.ReplaceAll(node.AwaitOutput("node ready"), dir, "./holon-data")), steady(readmeBanner(t)))

	sh := openShell(t, checkout(t), "HOLON_DATA_DIR="+dir)
	killed, split := false, false
	for _, block := range blocks {
		switch first := block.commands[0].line; {
		case strings.HasPrefix(first, "kill -9 "):
			killed = true
			require.Empty(t, steady(sh.run(strings.ReplaceAll(strings.TrimSpace(first), "holon-data", dir))))
			node.Wait()
			node = start(t, dir, "--name", "laptop", "--http-addr", addr)
			continue
		case strings.HasPrefix(first, "./bin/holon run "):
			split = true
			node.Stop()
			splitAsShown(t, dir, addr, block.commands)
			continue
		}
		for _, c := range block.commands {
			got := sh.run(strings.ReplaceAll(strings.TrimSpace(c.line), "127.0.0.1:8080", addr))
			require.Equal(t, steady(c.output), steady(got), "%s", c.line)
		}
	}
	sh.end()
	require.True(t, killed && split, "the tutorial kills the node and splits it")
}

// splitAsShown runs the tutorial's nodes on free ports, the first with the public one.
func splitAsShown(t *testing.T, dir, addr string, commands []shownCommand) {
	t.Helper()
	var gossip string
	for i, c := range commands {
		line := strings.Replace(strings.TrimPrefix(c.line, "./bin/holon run "), "127.0.0.1:7946", gossip, 1)
		args := append(strings.Fields(line), "--name", "n"+strconv.Itoa(i), "--admin-addr", "127.0.0.1:0", "--http-addr", addr)
		node := start(t, dir, args...)
		if i == 0 {
			gossip = node.GossipAddr()
		}
	}
}

// readmeBanner is the block that the README says one should see, without what a test's ports and folder change.
func readmeBanner(t *testing.T) string {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("..", "..", "README.md"))
	require.NoError(t, err)
	_, text, found := strings.Cut(string(raw), "## What you should see\n\n```text\n")
	require.True(t, found)
	text, _, _ = strings.Cut(text, "```")
	return text
}
