package generate

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"
)

// unpackContract extracts an archive, and returns the folder of its contract.
func unpackContract(t *testing.T, file string) string {
	t.Helper()
	archive, err := txtar.ParseFile(file)
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, txtar.Write(archive, dir))
	return filepath.Join(dir, "gift_card")
}

func TestCheckAcceptsReleasedOutputUntilTheContractChanges(t *testing.T) {
	t.Parallel()
	dir := unpackContract(t, "testdata/released.txtar")
	require.NoError(t, Check(dir), "a change to the generated text needs an upgrade step")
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
	require.NoError(t, Check(dir))
}
