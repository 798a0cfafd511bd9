package systemtest

import (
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

var tutorialBlock = regexp.MustCompile("(?s)<!-- journey -->\n```console\n(.*?)```")

// tutorialBlocks returns the marked console blocks of README.md and docs/tutorial.md.
func tutorialBlocks(t *testing.T) []consoleBlock {
	t.Helper()
	readme, err := os.ReadFile(filepath.Join("..", "..", "README.md"))
	require.NoError(t, err)
	tutorial, err := os.ReadFile(filepath.Join("..", "..", "docs", "tutorial.md"))
	require.NoError(t, err)
	return parseConsoleBlocks(t, tutorialBlock, string(readme)+string(tutorial))
}

// TestReadme checks that the commands of the README and the tutorial print what the pages show.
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
	blocks := tutorialBlocks(t)
	dir := t.TempDir()
	addr := nodetest.ReserveAddr(t)
	node := start(t, dir, "--name", "laptop", "--http-addr", addr)
	require.Contains(t, maskOutput(strings.ReplaceAll(node.AwaitOutput("node ready"), dir, "./holon-data")), maskOutput(readmeBanner(t)))

	sh := openShell(t, fakeCheckout(t), "HOLON_DATA_DIR="+dir)
	killed, split := false, false
	for _, block := range blocks {
		switch first := block.commands[0].line; {
		case strings.HasPrefix(first, "kill -9 "):
			killed = true
			require.Empty(t, maskOutput(sh.run(strings.ReplaceAll(strings.TrimSpace(first), "holon-data", dir))))
			node.Wait()
			node = start(t, dir, "--name", "laptop", "--http-addr", addr)
			continue
		case strings.HasPrefix(first, "./bin/holon run "):
			split = true
			node.Stop()
			startTutorialNodes(t, dir, addr, block.commands)
			continue
		}
		for _, c := range block.commands {
			got := sh.run(strings.ReplaceAll(strings.TrimSpace(c.line), "127.0.0.1:8080", addr))
			require.Equal(t, maskOutput(c.output), maskOutput(got), "%s", c.line)
		}
	}
	sh.close()
	require.True(t, killed && split, "the tutorial kills the node and splits it")
}

// startTutorialNodes starts the tutorial's nodes on free ports, with addr as the public address.
func startTutorialNodes(t *testing.T, dir, addr string, commands []documentedCommand) {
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

// readmeBanner returns the start-up output that the README shows.
func readmeBanner(t *testing.T) string {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("..", "..", "README.md"))
	require.NoError(t, err)
	_, text, found := strings.Cut(string(raw), "## What you should see\n\n```text\n")
	require.True(t, found)
	text, _, _ = strings.Cut(text, "```")
	return text
}
