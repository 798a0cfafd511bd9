package systemtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

var tutorialBlock = regexp.MustCompile("(?s)<!-- journey -->\n```console\n(.*?)```")

// readPage returns a page of the manual, by its path from the root of the repository.
func readPage(t *testing.T, path string) string {
	t.Helper()
	page, err := os.ReadFile(filepath.Join("..", "..", path))
	require.NoError(t, err)
	return string(page)
}

// tutorialBlocks returns the marked console blocks of docs/tutorial.md.
func tutorialBlocks(t *testing.T) []consoleBlock {
	t.Helper()
	return parseConsoleBlocks(t, tutorialBlock, readPage(t, "docs/tutorial.md"))
}

// TestTutorial checks that the tutorial's commands print what the page shows, and that the README starts the same three nodes.
func TestTutorial(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	requireTools(t, "bash", "curl", "sed")
	blocks := tutorialBlocks(t)
	dir := t.TempDir()
	addr := nodetest.ReserveAddr(t)
	node := start(t, dir, "--name", "laptop", "--http-addr", addr)
	banner := firstBlock(readPage(t, "docs/tutorial.md"), "text")
	require.NotEmpty(t, banner)
	require.Contains(t, maskOutput(strings.ReplaceAll(node.AwaitOutput("node ready"), dir, "./holon-data")), maskOutput(banner))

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
		require.Contains(t, readPage(t, "README.md"), strings.TrimSpace(c.line))
		line := strings.Replace(strings.TrimPrefix(c.line, "./bin/holon run "), "127.0.0.1:7946", gossip, 1)
		args := append(strings.Fields(line), "--name", "n"+strconv.Itoa(i), "--admin-addr", "127.0.0.1:0", "--http-addr", addr)
		node := start(t, dir, args...)
		if i == 0 {
			gossip = node.GossipAddr()
		}
	}
}

// firstBlock returns a page's first code block in the given language.
func firstBlock(page, language string) string {
	_, block, _ := strings.Cut(page, "```"+language+"\n")
	block, _, _ = strings.Cut(block, "```")
	return block
}
