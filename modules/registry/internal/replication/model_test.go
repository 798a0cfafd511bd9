package replication_test

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/transport/runtime/testkit/testenv"
)

// synctestTB hides the test's deadline from rapid, because reading it is not allowed in a synctest bubble. Rapid stops after a day of
// the bubble's time, which is about 700 checks, regardless of -rapid.checks. For more, use -count=30.
type synctestTB struct{ rapid.TB }

// TestConvergenceUnderRandomFaults injects random faults on nodes whose clocks differ by hours. Once the faults end and all instances
// have renewed, the tables must agree. Instances that then fall silent must expire everywhere on time.
func TestConvergenceUnderRandomFaults(t *testing.T) {
	testenv.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		rapid.Check(synctestTB{t}, func(t *rapid.T) {
			skews := func(node string) time.Duration {
				return time.Duration(rapid.IntRange(-60, 60).Draw(t, node+"'s clock")) * time.Minute
			}
			w := newWorld(t)
			defer w.endAll()
			names := []string{"a", "b", "c"}
			for _, name := range names {
				w.start(name, skews(name))
			}
			seed := rapid.Uint32().Draw(t, "seed")
			w.setFaults(func(from, to string, nth int) callFault {
				h := crc32.ChecksumIEEE(fmt.Append(nil, seed, from, to, nth))
				bad := callFault{lost: h%5 == 0, deaf: h/5%5 == 0}
				if h/25%2 == 0 {
					bad.slow = time.Duration(h/50%4) * time.Second
				}
				return bad
			})
			anyone := func() *node { return w.nodes[rapid.SampledFrom(names).Draw(t, "at")] }
			said, ended := make(map[string]int), false
			for i := range rapid.IntRange(1, 25).Draw(t, "steps") {
				at := anyone()
				id := fmt.Sprint(rapid.IntRange(0, 3).Draw(t, "id"))
				switch rapid.SampledFrom([]string{"put", "put", "put", "drop", "cut", "heal", "restart", "pass", "pass"}).Draw(t, "do") {
				case "put":
					said[id] = i
					w.put(at, id, i)
				case "drop":
					drop(t, at.table, "shop", id)
				case "cut":
					w.isolate(at.Node, true)
				case "heal":
					w.isolate(at.Node, false)
				case "restart":
					ended = true
					w.end(at.Node, rapid.Bool().Draw(t, "without a word"))
					w.start(at.Node, skews(at.Node))
				case "pass":
					advanceTime(time.Duration(rapid.IntRange(1, 60).Draw(t, "seconds")) * time.Second)
				}
			}
			w.heal(names)
			if !ended {
				w.requireAgreement()
			}
			// A stopped node may have sent a write to only some of the others. A heartbeat on any node repairs that at once. If two
			// nodes wrote the same key while disconnected, the repair comes when the record that is not renewed has expired.
			at := anyone()
			for range 5 {
				for _, id := range slices.Sorted(maps.Keys(said)) {
					w.put(at, id, said[id])
				}
				advanceTime(10 * time.Second)
			}
			w.requireAgreement()
			for _, s := range known(w.all()[0]) {
				require.Equal(t, fmt.Sprintf("%d.0.0", said[s.ID]), s.Registration.Version)
			}
			require.Len(t, ids(w.all()[0]), len(said))
			advanceTime(25 * time.Second) // ten have passed
			for _, n := range w.all() {
				require.Empty(t, n.table.All(), "nobody has said anything for a TTL and five seconds")
			}
		})
	})
}

// heal ends all faults, and waits for the timeout of a call in flight and for the retry delay.
func (w *world) heal(names []string) {
	w.setFaults(nil)
	for _, name := range names {
		w.isolate(name, false)
	}
	advanceTime(10 * time.Second)
}
