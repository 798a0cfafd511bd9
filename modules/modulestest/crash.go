package modulestest

import (
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/work/flow"
)

// EachCrash runs test once without a crash, and then once for each step and undo that the modules' flows have taken in it. Each subtest gets
// a new node, and they run one after another.
//
// In such a subtest, each run crashes once: after that step has had its effect, and before its result is recorded. The flow's function then
// starts from the top, and repeats the step. So test should wait for the runs, as with [Node.Advance], and check that each effect has
// happened once. The modules do not restart, and keep what they hold in memory.
func EachCrash(t *testing.T, mode Mode, modulesToRun []modules.Module, test func(*testing.T, *Node), options ...Option) {
	t.Helper()
	type place struct { // a step's name may differ between subtests, for example by an ID
		flow, kind string
		position   int
	}
	var mu sync.Mutex
	var places []place
	var names []string
	run := func(name string, crashAt place) bool {
		return t.Run(name, func(t *testing.T) {
			isFirstRun := crashAt.flow == ""
			crashed := make(map[string]bool)
			hook := func(flowName, key string, position int, step flow.Step) (crashes bool) {
				mu.Lock()
				defer mu.Unlock()
				p := place{flowName, step.Kind, position}
				if isFirstRun && !slices.Contains(places, p) {
					places = append(places, p)
					names = append(names, flowName+" crashes after "+step.String())
				}
				if p != crashAt || crashed[key] {
					return false
				}
				crashed[key] = true
				return true
			}
			n := Start(t, mode, modulesToRun, append(slices.Clip(options), func(c *config) { c.crashHook = hook })...)
			test(t, n)
			n.Stop()
			hasFoundSteps := isFirstRun && places != nil
			require.True(t, len(crashed) > 0 || hasFoundSteps, "no flow has reached a step to crash: let the test wait for its runs")
		})
	}
	if run("no crash", place{}) {
		for i, p := range places {
			run(names[i], p)
		}
	}
}
