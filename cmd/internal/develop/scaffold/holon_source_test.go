package scaffold

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplaceCopy(t *testing.T) {
	t.Parallel()
	from, to := t.TempDir(), filepath.Join(t.TempDir(), CopyDir)
	template := "cmd/" + moduleTemplatesDir + "a/a_test.go"
	for _, name := range []string{
		"go.mod", "cmd/cmd.go", template, "docs/modules.md", "cmd/cmd_test.go", "cmd/testdata/a", "cmd/.#cmd.go", "cmd/release/go.mod",
		"configs/examples/deploy/secrets/database", "holon-data/user.db", "bin/holon", "configs/local.yaml", "cmd/keys/a",
	} {
		require.NoError(t, writeBytes(filepath.Join(from, name), []byte("module holon\n")))
	}
	require.NoError(t, writeBytes(filepath.Join(from, ".gitignore"), []byte("local.yaml\nkeys/\n")))
	require.NoError(t, InitGitRepository(t.Context(), from))
	succeed := func() error { return nil }
	require.NoError(t, writeBytes(filepath.Join(to, "go.mod"), []byte("module holon\n")))
	require.ErrorContains(t, replaceCopy(t.Context(), to, from, succeed), "get has not made it", "a clone may hold work")
	require.NoError(t, writeBytes(filepath.Join(to, copyMarker), nil))
	require.NoError(t, writeBytes(filepath.Join(to, "old.go"), nil))
	require.ErrorIs(t, replaceCopy(t.Context(), to, from, func() error { return fs.ErrInvalid }), fs.ErrInvalid)
	require.FileExists(t, filepath.Join(to, "old.go"), "the earlier copy stays after a failure")
	require.NoError(t, replaceCopy(t.Context(), to, from, succeed))
	require.NoError(t, replaceCopy(t.Context(), to, to, succeed))

	var copied []string
	require.NoError(t, fs.WalkDir(os.DirFS(to), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			copied = append(copied, name)
		}
		return err
	}))
	require.ElementsMatch(t, []string{"go.mod", "cmd/cmd.go", template, "docs/modules.md", copyMarker}, copied)
}

func TestFailedUpgradeKeepsGoMod(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const goMod = "module shop\n\nrequire holon v0.0.0\n\nreplace holon => ../holon\n"
	require.NoError(t, writeFile(filepath.Join(dir, "go.mod"), goMod))
	require.ErrorContains(t, UseHolon(t.Context(), dir, HolonSource{Path: filepath.Join(dir, "gone"), Link: true}, io.Discard), "go mod tidy")
	after, err := os.ReadFile(filepath.Join(dir, "go.mod"))
	require.NoError(t, err)
	require.Equal(t, goMod, string(after))
}
