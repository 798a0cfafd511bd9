package modulestest

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"
)

// AllowParkedRuns lets a test pass although runs of flows are parked in it. Otherwise that fails the test.
func AllowParkedRuns() Option { return func(c *config) { c.parkedRuns.areAllowed = true } }

// parkedRuns collects the runs that the flows of a [Node] have parked. The node logs them too, but tests usually discard that log.
type parkedRuns struct {
	areAllowed bool

	mu       sync.Mutex
	messages []string
}

func (p *parkedRuns) add(flow, key, problem string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.messages = append(p.messages, fmt.Sprintf("the run %q of %s was parked because %s", key, flow, problem))
}

func (p *parkedRuns) report(t *testing.T) {
	if p.areAllowed {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, message := range slices.Compact(p.messages) {
		t.Errorf("%s\nIf the test expects that, pass modulestest.AllowParkedRuns().", message)
	}
}

// pauseInOutage returns how far time may move before the waiting steps are tried again. The pauses double up to 16 s, and later grow with
// the outage, so that a year takes few attempts.
func pauseInOutage(outage time.Duration) time.Duration {
	return min(outage+time.Second, max(16*time.Second, outage/4))
}
