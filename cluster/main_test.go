package cluster_test

import (
	"runtime"
	"testing"

	"holon/cluster/runtime/clustertest"
	"holon/transport/runtime/testkit/testenv"
)

func TestMain(m *testing.M) {
	if testenv.Race {
		// The timers of a synctest bubble share one state in the race detector, which crashes when two threads fire timers at once
		// (go.dev/issue/78156). A fleet fires very many. One thread still finds races: the detector looks for missing synchronization,
		// not for accesses that overlap in time.
		runtime.GOMAXPROCS(1)
	}
	clustertest.VerifyTestMain(m)
}
