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
	// confirms is false for a function whose steps have had no arguments so far. Such a function is replayed right after its steps
	// instead, so that the code behind its last step runs only once.
	confirms bool
	left     int
	// end is nil until the function has returned.
	end *returned
}

// returned is the part of a function's results that each replay must repeat.
type returned struct {
	hasFailed bool
	result    json.RawMessage
}

func newReplayPlan(isStrict bool) replayPlan {
	return replayPlan{isStrict: isStrict, confirms: isStrict}
}

// isReplayed reports whether the step with a number gets a replay outside tests.
func isReplayed(number int) bool {
	isPowerOfTwo := bits.OnesCount(uint(number)) == 1
	return number <= alwaysReplayed || isPowerOfTwo
}

// planAfterStep plans the replay that follows a step's outcome.
func (p *replayPlan) planAfterStep(number int) {
	if !p.confirms && isReplayed(number) {
		p.left = 1
	}
}

// planForStep plans the replays for a new step, which is the given one of its run, counted from 1.
func (p *replayPlan) planForStep(number int) {
	switch {
	case p.isStrict:
		p.left = min(testReplayBudget/number+1, maxTestReplays)
	case p.confirms && isReplayed(number):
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
	p.planForStep(1) // which gets the most replays
	return true
}

// takeReplay reports whether another replay is due, and counts it.
func (p *replayPlan) takeReplay() bool {
	p.left--
	return p.left >= 0
}
