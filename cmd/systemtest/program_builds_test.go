package systemtest

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestShippedBinary checks that cmd/holon, built as the Makefile does, has its version and hashes passwords at full cost. Other tests
// run this test binary in its place.
func TestShippedBinary(t *testing.T) {
	testenv.Slow(t)
	shipped, err := goBuild("../holon", "holon-shipped", "-ldflags", "-s -w -X main.version=9.8.7")
	require.NoError(t, err)
	out, err := exec.CommandContext(t.Context(), shipped, "version").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "holon 9.8.7 ")
	node := startBinary(t, shipped, t.TempDir())
	(&apiClient{t: t, url: node.URL}).register("ada@example.com")
	node.Stop()
	stored, err := os.ReadFile(filepath.Join(node.Dir, "user.db"))
	require.NoError(t, err)
	require.True(t, bytes.Contains(stored, []byte("$argon2id$v=19$m=19456,t=2,p=1$")), "only test binaries may hash cheaply")
}

// TestVersionOfTheBuild checks that a team's program prints its own version and the release of holon.
func TestVersionOfTheBuild(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{"": `\S+`, "2.0": `2\.0`} {
		var out lockedBuffer
		team := program.Program{Name: "shop", Version: version}
		require.Equal(t, exit.OK, cli.Run(t.Context(), []string{"version"}, program.CommandEnvironment{Program: team, Out: &out, Err: &out}))
		require.Regexp(t, `^shop `+want+`  go.*  follows holon `+program.Release+`\n$`, out.String())
	}
}

// TestAddedModulePassesTests checks that the tests of cmd/holon still pass after a module is added to its modules.go. Only the
// generated files in configs/examples then need make generate.
func TestAddedModulePassesTests(t *testing.T) {
	testenv.LongProof(t)
	t.Setenv("HOLON_TEST_LONG", "") // the inner run is a short one
	marketBinary(t)
	out, err := exec.CommandContext(t.Context(), "go", "test", "-short", "-vet=off", "-v", "-skip", "TestReferenceFile|TestDeployExamplesAreGenerated",
		"-overlay", filepath.Join(buildDir, "overlay.json"), "../holon").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: TestEveryModuleFits")
}
