package modulestest

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// Generated fails the test if the contract in the test's folder has changed since the last go generate. The compiler notices a changed
// method, but not a changed //holon: option. Generated runs the go command.
func Generated(t *testing.T) {
	t.Helper()
	_, err := os.ReadDir(".") // go test then drops its cached result when a file here changes, even if only in a comment
	require.NoError(t, err)
	if out, err := exec.CommandContext(t.Context(), "go", "run", "holon/cmd/generate", "-check").CombinedOutput(); err != nil {
		t.Fatalf("holon/cmd/generate -check: %v\n%s", err, out)
	}
}
