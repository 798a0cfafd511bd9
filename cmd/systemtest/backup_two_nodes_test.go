//go:build linux

package systemtest

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/testkit/testenv"
)

// TestBackupsOfTwoNodes checks that order and user agree again after both are restored from backups taken at different times under
// load.
func TestBackupsOfTwoNodes(t *testing.T) {
	testenv.LongProof(t)
	t.Parallel()
	for i := range 3 {
		for _, first := range []string{"order", "user"} {
			t.Run(fmt.Sprint(first, " first ", i), func(t *testing.T) { checkSeparateBackups(t, first) })
		}
	}
}

func checkSeparateBackups(t *testing.T, first string) {
	s := startSplit(t, t.TempDir())
	load := startLoad(t, loadOptions{perSecond: 200, signUps: 2}, s.gateway.URL)
	second := map[string]string{"order": "user", "user": "order"}[first]
	backups := t.TempDir()
	taken := make(map[string]period)
	for _, node := range []string{first, second} {
		load.awaitOrders(50)
		taken[node] = timed(func() {
			runHolon(t, "backup", "--to", filepath.Join(backups, node), "--node", node, "--data-dir", s.dir)
		})
	}
	load.awaitOrders(50)
	lost := restoreLoss{taken["order"], timed(load.stop)}
	s.stop()
	for _, node := range []string{first, second} {
		out := runHolon(t, "restore", "--from", filepath.Join(backups, node), "--replace", "--data-dir", s.dir)
		require.Contains(t, out, "they compare", out)
	}

	s = startSplit(t, s.dir)
	load.setGateway(s.gateway.URL)
	load.awaitCounts()
	load.start()
	load.awaitOrders(50)
	load.requireExactAfter(lost, s.order)
}
