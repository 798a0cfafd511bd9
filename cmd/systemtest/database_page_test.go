package systemtest

import (
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

var databaseBlock = regexp.MustCompile("(?s)<!-- database -->\n```console\n(.*?)```")

// TestDatabasePage types the commands of docs/database.md, with a server of its own, and compares what they print.
func TestDatabasePage(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	server, err := url.Parse(postgrestest.Start(t).Database(t))
	require.NoError(t, err)
	page, err := os.ReadFile(filepath.Join("..", "..", "docs", "database.md"))
	require.NoError(t, err)
	blocks := blocksOf(t, databaseBlock, string(page))
	require.Len(t, blocks, 2)
	dir := t.TempDir()
	here := func(line string) string {
		line = strings.ReplaceAll(strings.TrimSpace(line), "postgres@127.0.0.1:5432", server.User.Username()+"@"+server.Host+"/postgres")
		return strings.ReplaceAll(line, "127.0.0.1:5432", server.Host)
	}

	sh := openShell(t, checkout(t))
	for _, c := range blocks[0].commands {
		// The account of the test's server is the one that the page makes.
		want := strings.ReplaceAll(c.output, "made role holon\n", "")
		require.Equal(t, steady(want), steady(sh.run(here(c.line))), "%s", c.line)
	}
	var gossip, addr string
	for i, c := range blocks[1].commands {
		if example, given := strings.CutPrefix(strings.TrimSpace(c.line), "./bin/holon run --config "); given {
			text, err := os.ReadFile(filepath.Join("..", "..", example))
			require.NoError(t, err)
			file := filepath.Join(t.TempDir(), "holon.yaml")
			require.NoError(t, os.WriteFile(file, []byte(strings.ReplaceAll(here(string(text)), "127.0.0.1:7946", gossip)), 0o600))
			start(t, dir, "--config", file, "--name", "d"+strconv.Itoa(i))
			continue
		}
		line := strings.Replace(here(strings.TrimPrefix(c.line, "./bin/holon run ")), "127.0.0.1:7946", gossip, 1)
		node := start(t, dir, append(strings.Fields(line), "--http-addr", "127.0.0.1:0", "--name", "d"+strconv.Itoa(i))...)
		if i == 0 {
			gossip, addr = node.GossipAddr(), strings.TrimPrefix(node.URL, "http://")
		}
	}
	for _, c := range readmeJourney(t)[0].commands {
		require.Equal(t, steady(c.output), steady(sh.run(strings.ReplaceAll(strings.TrimSpace(c.line), "127.0.0.1:8080", addr))), "%s", c.line)
	}
	sh.end()
}
