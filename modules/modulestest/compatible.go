package modulestest

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel"
)

// Compatible compares a program with the file testdata/declarations.json, which lists the methods, topics, fields and handlers that it had
// before. It fails for each change that is unsafe whatever the data, as the command check would. accept lists the names of the changes that
// are meant.
//
// If no change fails, the test writes the file anew. Commit it, so that it also protects what was added.
func Compatible(t testing.TB, all []modules.Module, accept ...string) {
	t.Helper()
	path := filepath.Join("testdata", "declarations.json")
	next := kernel.Declare(kernel.OpenAll(all...))
	recorded, err := os.ReadFile(path)
	if !os.IsNotExist(err) {
		var last release.Declarations
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(recorded, &last), "%s is damaged: restore it from version control", path)
		findings := release.Compare(&last, next)
		release.Accept(findings, accept)
		for _, f := range findings {
			if f.Fails() {
				t.Errorf("%s\n      If the change is meant, pass %q to modulestest.Compatible. If nothing was deployed yet, delete %s.", f, f.Name, path)
			}
		}
	}
	current, err := json.MarshalIndent(next, "", "\t")
	require.NoError(t, err)
	current = append(current, '\n')
	if !t.Failed() && !bytes.Equal(recorded, current) {
		require.NoError(t, os.MkdirAll("testdata", 0o755))
		require.NoError(t, os.WriteFile(path, current, 0o644))
	}
}
