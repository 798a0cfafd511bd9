package compat_test

import (
	"flag"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
)

var update = flag.Bool("update", false, "write down what has been added, to keep it from now on")

// advice ends what a failed test says.
const advice = `
Programs written for an earlier release would no longer compile. Keep what they use, and add the new beside it.
Where it is certain that nobody does, change %s by hand.`

// TestAPI holds that what compiled with an earlier release compiles with this one.
func TestAPI(t *testing.T) {
	imports, err := holon()
	require.NoError(t, err)
	paths, err := importable()
	require.NoError(t, err)
	texts, err := declareAll(imports, paths)
	require.NoError(t, err)

	files, err := filepath.Glob(apiFile("*"))
	require.NoError(t, err)
	for path, text := range texts {
		file := apiFile(path)
		files = slices.DeleteFunc(files, func(f string) bool { return f == file })
		t.Run(strings.TrimPrefix(path, "holon/"), func(t *testing.T) {
			now, err := imports.Import(path)
			require.NoError(t, err)
			before, err := os.ReadFile(file)
			if !os.IsNotExist(err) {
				require.NoError(t, err)
				require.Empty(t, broken(t, path, before, now, imports), "%s has changed."+advice, path, file)
			}
			if *update {
				require.NoError(t, os.WriteFile(file, text, 0o644))
				return
			}
			require.Equal(t, string(before), string(text),
				"%s exports more than %s lists. Move the new names under internal, or promise them to programs: make keep", path, file)
		})
	}
	require.Empty(t, files, "Programs can no longer reach these packages."+advice, "testdata/api")
}

// apiFile is where the released API of a package is kept.
func apiFile(path string) string {
	return filepath.Join("testdata", "api", strings.ReplaceAll(strings.TrimPrefix(path, "holon/"), "/", "_")+".go")
}

// broken says what of an API is no longer there.
func broken(t *testing.T, path string, before []byte, now *types.Package, imports types.Importer) []string {
	t.Helper()
	old, faults := check(t, path, before, imports)
	for _, change := range apidiff.Changes(old, now).Changes {
		if !change.Compatible {
			faults = append(faults, change.Message)
		}
	}
	return faults
}
