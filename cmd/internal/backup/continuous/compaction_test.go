package continuous

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/superfly/ltx"

	"holon/transport/runtime/testkit/testenv"
)

// TestCompactionResumesAfterAStop lets compaction succeed for only one of two modules, as a crash between the two would.
func TestCompactionResumesAfterAStop(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	n := newTestNode(t)
	n.start("order", "user")
	id := n.waitUntilCaughtUp()
	unblock := n.blockWrites(string(id), "user", "ltx", "1")
	for len(n.files(id, "user", 0)) < 8 {
		n.write()
		n.eventually("the round is written", func() bool { return n.w.Status().LagSeconds == 0 })
	}
	n.eventually("it is reported", func() bool {
		return strings.Contains(n.w.Status().Fault, "compact") && len(n.files(id, "order", 1)) >= 4
	})
	n.stop()
	require.Contains(t, n.files(id, "order", 0)[0], ltx.TXID(2).String(), "order keeps the rounds that user has not merged")
	unblock()
	n.start("order", "user")
	n.eventually("it catches up", func() bool { return len(n.files(id, "user", 2)) > 0 })
	n.stop()
	n.requireAllWrites(id, "order", "user")
	require.Equal(t, filepath.Base(n.files(id, "order", 2)[0]), filepath.Base(n.files(id, "user", 2)[0]))
}
