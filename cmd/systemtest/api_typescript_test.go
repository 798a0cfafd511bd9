package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// typeScriptProject is a folder in which the commands of docs/http.md generate, compile and run a client of a program.
type typeScriptProject struct {
	t            *testing.T
	dir, program string
	// compileAndRun are the commands for the file client.mts.
	compileAndRun []string
}

// newTypeScriptProject installs the tools, and generates the types of a program's API.
func newTypeScriptProject(t *testing.T, program string) typeScriptProject {
	t.Helper()
	requireTools(t, "node", "npm", "npx")
	steps := documentedCommands(t, "http.md", "A typed TypeScript client")
	p := typeScriptProject{t: t, dir: t.TempDir(), program: program, compileAndRun: steps[1]}
	out, err := p.shell(steps[0])
	require.NoError(t, err, out)
	return p
}

func (p typeScriptProject) shell(commands []string) (string, error) {
	c := exec.CommandContext(p.t.Context(), "sh", "-ec", `holon() { "$0" "$@"; }; `+strings.Join(commands, "\n"), p.program)
	c.Dir = p.dir
	out, err := c.CombinedOutput()
	return string(out), err
}

// run compiles a client, and runs it against the node in place of the default port.
func (p typeScriptProject) run(client string, node *process) (string, error) {
	client = strings.ReplaceAll(client, "http://127.0.0.1:8080", node.URL)
	require.NoError(p.t, os.WriteFile(filepath.Join(p.dir, "client.mts"), []byte(client), 0o600))
	return p.shell(p.compileAndRun)
}

// TestTypeScriptClient checks that the client of docs/http.md compiles and places an order, and that a wrong type does not compile.
func TestTypeScriptClient(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	project := newTypeScriptProject(t, binary)
	node := start(t, t.TempDir())
	(&apiClient{t: t, url: node.URL}).register("ada@example.com")
	client := firstBlock(readPage(t, "docs/http.md"), "ts")

	out, err := project.run(client, node)
	require.NoError(t, err, out)
	require.Equal(t, "1998\n", out)
	out, err = project.run(strings.Replace(client, "quantity: 2", `quantity: "2"`, 1), node)
	require.Error(t, err)
	require.Contains(t, out, "not assignable to type 'number'")
}

// TestTypeScriptClientOfGrants checks that the generated types of the example product are true. The client's lines with @ts-expect-error
// must not compile.
func TestTypeScriptClientOfGrants(t *testing.T) {
	testenv.Deep(t)
	program := buildGrants(t)
	t.Parallel()
	client, err := os.ReadFile(filepath.Join("testdata", "grants_client.mts"))
	require.NoError(t, err)

	out, err := newTypeScriptProject(t, program.Path).run(string(client), startProgram(t, program, t.TempDir()))
	require.NoError(t, err, out)
	require.Equal(t, `signed in: Ada
no applications: []
no documents: []
edited: 2 Mosaic
submitted before: null
submitted after: true
page: ["Choir","Mosaic"]
page: ["Mural"]
bad cursor: 422 invalid_cursor cursor
`, out)
}
