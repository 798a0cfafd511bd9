package generate

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"
)

// unpackContract extracts an archive of testdata/releases, and returns the folder of its contract.
func unpackContract(t *testing.T, file string) string {
	t.Helper()
	archive, err := txtar.ParseFile(file)
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, txtar.Write(archive, dir))
	return filepath.Join(dir, "gift_card")
}

// requireCurrentOutput is stricter than Check, which also accepts the output of earlier releases.
func requireCurrentOutput(t *testing.T, dir string) {
	t.Helper()
	outdated, err := findOutdatedFiles(dir, currentOutput)
	require.NoError(t, err)
	for _, f := range outdated {
		t.Errorf("%s is outdated: run make generate", f.path)
	}
}

func TestCheckAcceptsReleasedOutputUntilTheContractChanges(t *testing.T) {
	t.Parallel()
	archives, err := filepath.Glob("testdata/releases/*.txtar")
	require.NoError(t, err)
	require.NotEmpty(t, archives)
	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			t.Parallel()
			dir := unpackContract(t, archive)
			require.NoError(t, Check(dir), "a change to the generated text needs a new outputVersion")
			for _, change := range []struct{ file, from, to string }{
				{"cards.go", "callers=none", "callers=order"},
				{"cards.go", "name=one", "name=two"},
				{"cards.go", "(struct{}, error)", "(Card, error)"},
				{"cards.go", "\tIssuer\n", "\tIssuer\n\tRenew(context.Context, Card) (Card, error)\n"},
				{"more.go", "idempotent ", ""},
				{"more.go", " nomiddleware", ""}, // only calls.gen.go has this option
				{"giftcardfx/calls.gen.go", ".WithoutMiddleware()", ""},
			} {
				path := filepath.Join(dir, change.file)
				original := readText(t, path)
				require.NoError(t, generatedFile{path, []byte(strings.Replace(original, change.from, change.to, 1))}.write())
				require.ErrorContains(t, Check(dir), "does not match the contract", change)
				require.NoError(t, generatedFile{path, []byte(original)}.write())
			}
			require.NoError(t, Write(dir))
			requireCurrentOutput(t, dir)
		})
	}
}

func TestCheckAcceptsANameThatOnlyLaterOutputDeclares(t *testing.T) {
	t.Parallel()
	dir := unpackContract(t, "testdata/releases/0.3.txtar")
	require.NoError(t, generatedFile{filepath.Join(dir, "giftcardfx", "own.go"), []byte("package giftcardfx\nvar generatedHandlers int")}.write())
	require.NoError(t, Check(dir))
	require.ErrorContains(t, Write(dir), "generatedHandlers is generated into this package")
}
