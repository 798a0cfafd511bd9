package flow

import (
	"encoding/json"
	"math/bits"
)

const (
	// Each of a run's first alwaysReplayed steps is confirmed by a replay. After that, replays get rarer as they get longer.
	alwaysReplayed = 32
	// Go iterates over a map of two entries in the same order seven times out of eight. So a strict test replays up to maxTestReplays
	// times, and spends about testReplayBudget replayed steps on each new one.
	maxTestReplays   = 100
	testReplayBudget = 400
)

// replayPlan says how often a function must still arrive where it has just arrived for the first time.
type replayPlan struct {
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
func (p *replayPlan) planForStep(number int) {
	isPowerOfTwo := bits.OnesCount(uint(number)) == 1
	switch {
	case p.isStrict:
		p.left = min(testReplayBudget/number+1, maxTestReplays)
	case number <= alwaysReplayed, isPowerOfTwo:
		p.left = 1
	default:
		p.left = 0
	}
}

// noteEnd plans the replays when the function first returns, and afterwards reports whether it has returned the same.
func (p *replayPlan) noteEnd(end returned) (isSame bool) {
	if p.end != nil {
		return p.end.hasFailed == end.hasFailed && string(p.end.result) == string(end.result)
	}
	p.end = &end
	p.left = 1
	if p.isStrict {
		p.left = maxTestReplays
	}
	return true
}

// takeReplay reports whether another replay is due, and counts it.
func (p *replayPlan) takeReplay() bool {
	p.left--
	return p.left >= 0
}
