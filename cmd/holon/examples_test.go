package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/kernel"
)

// TestReferenceFile checks that configs/examples/holon.yaml matches the program's settings.
func TestReferenceFile(t *testing.T) {
	t.Parallel()
	want, err := settings.DocumentedConfigFile(program.Program{Modules: kernel.OpenAll(all()...), Brokers: brokers()})
	require.NoError(t, err)
	got, err := os.ReadFile(filepath.Join("..", "..", "configs", "examples", "holon.yaml"))
	require.NoError(t, err)
	require.Equal(t, want, string(got), "write it anew with: make generate")
}

// TestDeployExamplesAreGenerated compares configs/examples/deploy with the files that holon new deploy writes.
func TestDeployExamplesAreGenerated(t *testing.T) {
	const dir = "configs/examples/deploy"
	repository, err := filepath.Abs("../..")
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	for _, name := range []string{"go.mod", "cmd/holon/modules.go"} {
		source, err := os.ReadFile(filepath.Join(repository, name))
		require.NoError(t, err)
		require.NoError(t, os.MkdirAll(filepath.Dir(name), 0o755))
		require.NoError(t, os.WriteFile(name, source, 0o600))
	}
	var out strings.Builder
	env := program.CommandEnvironment{Program: program.Program{Name: "holon", Modules: kernel.OpenAll(all()...), Brokers: brokers()}, Out: &out, Err: &out}
	require.Zero(t, cli.Run(t.Context(), []string{"new", "deploy", dir}, env), "%s", &out)
	require.Equal(t, readTree(t, dir), readTree(t, filepath.Join(repository, dir)), "write them anew with: make generate")

	t.Run("--apart changes only the split files", func(t *testing.T) {
		require.Equal(t, exit.Usage, cli.Run(t.Context(), []string{"new", "deploy", "--apart", "ordr"}, env))
		require.Contains(t, out.String(), `unknown module "ordr"`)
		require.NoDirExists(t, "deploy")

		require.Zero(t, cli.Run(t.Context(), []string{"new", "deploy", "--apart", "user,order"}, env), "%s", &out)
		files := readTree(t, "deploy")
		require.Contains(t, files["compose.split.yaml"], `--modules, "order,user"`)
		require.Contains(t, files["kubernetes/split/deployment-order.yaml"], `--modules, "order,user"`)
		require.NotContains(t, files, "kubernetes/split/deployment-user.yaml")
		const allInOne = "kubernetes/all-in-one/deployment.yaml"
		require.Equal(t, readTree(t, dir)[allInOne], files[allInOne])
	})
}

// readTree returns the content of each file below dir, by its relative path.
func readTree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		files[name] = string(content)
		return err
	}))
	return files
}
