package flow

import "encoding/json"

// Go iterates over a map of two entries in the same order seven times out of eight. So a test replays up to maxTestReplays times, and
// spends about testReplayBudget replayed steps on each new one.
const (
	maxTestReplays   = 100
	testReplayBudget = 400
)

// testReplays says how often a function must still arrive where it has just arrived for the first time. Outside tests, that is never.
type testReplays struct {
	isStrict bool
	left     int
	// end is nil until the function has returned.
	end *returned
}

// returned is the part of a function's results that each replay must repeat.
type returned struct {
	hasFailed bool
	result    json.RawMessage
}

// planForStep plans the replays for a new step, which is the given one of its run, counted from 1.
func (p *testReplays) planForStep(number int) {
	if p.isStrict {
		p.left = min(testReplayBudget/number+1, maxTestReplays)
	}
}

// noteEnd plans the replays when the function first returns, and afterwards reports whether it has returned the same.
func (p *testReplays) noteEnd(end returned) (isSame bool) {
	if p.end != nil {
		return p.end.hasFailed == end.hasFailed && string(p.end.result) == string(end.result)
	}
	p.end = &end
	p.planForStep(1) // which gets the most replays
	return true
}

// takeReplay reports whether another replay is due, and counts it.
func (p *testReplays) takeReplay() bool {
	p.left--
	return p.left >= 0
}
