package clustertest

import (
	"testing"
	"time"

	"go.uber.org/goleak"
)

// maxProbeDuration is how long a memberlist probe may outlive Shutdown, which does not wait for it. A probe lasts one probe interval,
// and memberlist stretches that interval up to eightfold when it finds itself slow.
const maxProbeDuration = 10 * time.Second

// VerifyTestMain replaces goleak.VerifyTestMain in packages whose tests start clusters. It gives memberlist's last probes time to end.
func VerifyTestMain(m *testing.M) { goleak.VerifyTestMain(leakWaiter{m}) }

// leakWaiter runs the tests, and then waits for the remaining goroutines to end.
type leakWaiter struct{ m *testing.M }

func (p leakWaiter) Run() int {
	code := p.m.Run()
	if code == 0 {
		_ = Leaks() // only waits; goleak reports the leaks afterwards
	}
	return code
}

// Leaks waits until memberlist's last probes must have ended, and returns an error that lists the remaining goroutines. It returns nil
// as soon as there are none.
func Leaks() error {
	deadline := time.Now().Add(maxProbeDuration)
	for {
		err := goleak.Find() // Find retries for a short time, so this loop does not spin
		if err == nil || time.Now().After(deadline) {
			return err
		}
	}
}
