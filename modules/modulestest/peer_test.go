package modulestest

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/model"
)

// TestPeersRemainAfterFailedWiring checks that Stop finds the peers that were wired before a failure. The wiring fails the test, so
// the test runs itself in another process.
func TestPeersRemainAfterFailedWiring(t *testing.T) {
	t.Parallel()
	const inChild = "FAIL_WIRING"
	if os.Getenv(inChild) != "" {
		n := &Node{t: t, placed: kernel.OpenAll(modules.New(contract.Contract{Module: "shop"}))}
		t.Cleanup(func() {
			n.Stop()
			t.Logf("peers closed: %d", len(n.peers))
		})
		units := 0
		n.addNetworkedNodes(newConfig(t.TempDir(), Delivery(func(*model.Settings) { // runs while each unit is wired
			units++
			require.Less(t, units, 2, "the wiring of the second unit fails")
		})))
		return
	}
	child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), inChild+"=1")
	out, err := child.CombinedOutput()
	require.Error(t, err, "%s", out)
	require.Contains(t, string(out), "peers closed: 1\n")
}
