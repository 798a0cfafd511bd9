package systemtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// TestOneModuleMore adds a module to modules.go and runs the tests that can see it: whoever does that finds them green. Only
// configs/examples/holon.yaml is written anew then, by make generate.
func TestOneModuleMore(t *testing.T) {
	testenv.LongProof(t)
	testenv.SkipIfRace(t)
	t.Setenv("HOLON_TEST_LONG", "") // the inner run is a short one
	withMarket(t)
	out, err := exec.CommandContext(t.Context(), "go", "test", "-short", "-vet=off", "-v", "-run", testsOfAllModules(t), "-skip", "TestReferenceFile",
		"-overlay", filepath.Join(built, "overlay.json"), ".").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: TestEveryModuleFits")
}

// testsOfAllModules returns a pattern of the tests in the files that read the list in modules.go.
func testsOfAllModules(t *testing.T) string {
	t.Helper()
	files, err := filepath.Glob("*_test.go")
	require.NoError(t, err)
	readsList, test := regexp.MustCompile(`\b(all|moduleNames)\(\)`), regexp.MustCompile(`(?m)^func (Test\w+)`)
	var names []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		if readsList.Match(text) {
			for _, found := range test.FindAllSubmatch(text, -1) {
				names = append(names, string(found[1]))
			}
		}
	}
	return "^(" + strings.Join(names, "|") + ")$"
}
