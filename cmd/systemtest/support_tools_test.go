package systemtest

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// requireTools calls skipUnlessCI if one of the tools is not installed.
func requireTools(t *testing.T, tools ...string) {
	t.Helper()
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			skipUnlessCI(t, tool+" is not installed")
		}
	}
}

// skipUnlessCI skips the test, or fails it in CI, where every test must run.
func skipUnlessCI(t *testing.T, why string) {
	t.Helper()
	require.NotEqual(t, "true", os.Getenv("CI"), why)
	t.Skip(why)
}

// testDuration returns long under make prove, and otherwise short.
func testDuration(short, long time.Duration) time.Duration {
	if testenv.Proving() {
		return long
	}
	return short
}
