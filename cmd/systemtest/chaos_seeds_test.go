package systemtest

import (
	"testing"

	"holon/modules/modulestest/testenv"
)

// TestChaosFindsNothing runs the demo's customers under four seeds. A minute is long enough for every kind of fault.
func TestChaosFindsNothing(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	for _, seed := range []string{"1", "2", "3", "4"} {
		t.Run(seed, func(t *testing.T) {
			t.Parallel()
			runBinary(t, binary, "chaos", "--seed", seed, "--for", "1m")
		})
	}
}
