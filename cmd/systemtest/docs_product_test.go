package systemtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/transport/runtime/testkit/testenv"
)

var productBlock = regexp.MustCompile("(?s)<!-- product -->\n```console\n(.*?)```")

// TestProductGuide checks that the commands of docs/product.md make a program of the reader's own from the example's code. The example's
// own tests check that code.
func TestProductGuide(t *testing.T) {
	testenv.Deep(t)
	source, err := filepath.Abs(filepath.Join("..", ".."))
	require.NoError(t, err)
	commands := parseConsoleBlocks(t, productBlock, readPage(t, "docs/product.md"))[0].commands
	last := len(commands) - 1
	require.Equal(t, "go run . dev\n", commands[last].line)

	home := t.TempDir()
	from := filepath.Join(home, "holon")
	require.NoError(t, os.Mkdir(from, 0o755))
	here := strings.NewReplacer("./bin/holon", binary, "--from .", "--from "+source, " docs/", " "+source+"/docs/")
	script := ""
	for _, c := range commands[:last] {
		script += here.Replace(c.line)
	}
	in := commandRunner(t, nodetest.CleanEnv())
	in(from, "sh", "-ec", script)
	grants := filepath.Join(home, "grants")
	in(grants, "go", "build", "-ldflags", "-s -w", "-o", "grants", ".")

	client := &apiClient{t: t, url: startBinary(t, filepath.Join(grants, "grants"), t.TempDir()).URL}
	require.Contains(t, string(client.expect(200, "GET", "/", "").body), "Apply for a grant")
	require.Contains(t, string(client.expect(200, "GET", "/static/session.js", "").body), "EventSource")
	client.expect(401, "GET", "/orgs", "")
}
