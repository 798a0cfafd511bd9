package systemtest

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

// requireTools skips a test that a tool is missing for.
func requireTools(t *testing.T, tools ...string) {
	t.Helper()
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			skipUnlessCI(t, tool+" is not installed")
		}
	}
}

// skipUnlessCI fails in CI, where all has to be tested.
func skipUnlessCI(t *testing.T, why string) {
	t.Helper()
	require.NotEqual(t, "true", os.Getenv("CI"), why)
	t.Skip(why)
}

// testDuration is how long a test looks: in a proof for as long as the promise that it holds.
func testDuration(short, long time.Duration) time.Duration {
	if testenv.Proving() {
		return long
	}
	return short
}
