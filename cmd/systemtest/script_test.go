package systemtest

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"holon/modules/modulestest"
	"holon/modules/modulestest/testenv"
)

// TestScripts runs the command lines of testdata/script and holds what they print.
func TestScripts(t *testing.T) {
	testenv.SkipIfRace(t)
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir: filepath.Join("testdata", "script"), UpdateScripts: modulestest.Updating(),
		Setup: func(e *testscript.Env) error {
			if t := e.T().(testing.TB); !slices.Contains([]string{"TestScripts/describe", "TestScripts/config", "TestScripts/version"}, t.Name()) {
				testenv.SkipIfShort(t)
			}
			e.Setenv("HOME", e.WorkDir)
			e.Setenv("XDG_CONFIG_HOME", filepath.Join(e.WorkDir, "config"))
			return nil
		},
	})
}
