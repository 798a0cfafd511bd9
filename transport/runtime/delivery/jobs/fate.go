package jobs

import (
	"time"

	"holon/transport/runtime/delivery/model"
)

// Fate is what becomes of a delivery that has not succeeded. The same rules apply to jobs and to plain handlers.
type Fate uint8

const (
	// Poll sends the event again after PollInterval, because its job is still running or queued.
	Poll Fate = iota
	// Pause sends the event again after the pause that the handler has requested with events.RetryAfter.
	Pause
	// Postpone sends the event again after a backoff, because the subscriber or something that it needs is unavailable.
	Postpone
	// AwaitUpgrade sends the event again after a longer backoff, because the subscriber's release cannot handle it.
	AwaitUpgrade
	// Retry counts a failed attempt, and sends the event again after the subscriber's next retry delay.
	Retry
	// Park counts a failed attempt, and sends the event no more until an operator retries it.
	Park
)

// FateOf is the only rule that retries or parks a delivery. The relay applies it through [Decide]. The consumer applies it just before,
// to know whether to call the function of delivery.OnParked.
func FateOf(f model.Failure, isLastAttempt bool) Fate {
	switch {
	case f.Verdict == model.VerdictJobRunning, f.Verdict == model.VerdictJobQueued:
		return Poll
	case f.Pause > 0:
		return Pause
	case f.Verdict == model.VerdictPostponed:
		return Postpone
	case f.Verdict == model.VerdictNeedsUpgrade:
		return AwaitUpgrade
	case f.Verdict == model.VerdictPermanent, isLastAttempt:
		return Park
	default:
		return Retry
	}
}

// IsLastAttempt reports whether the attempt that follows a number of failed ones is the last. Each retry delay allows one attempt after
// the first.
func IsLastAttempt(failedAttempts int, retryDelays []time.Duration) bool {
	return failedAttempts >= len(retryDelays)
}

// Decision is what the relay records about a delivery that has not succeeded.
type Decision struct {
	Fate Fate
	// FailedAttempts is the delivery's new count. Delay is set for Pause and Retry, and has no jitter.
	FailedAttempts int
	Delay          time.Duration
}

// Decide returns what becomes of a delivery that had a number of failed attempts, and has now got the response f.
func Decide(f model.Failure, failedAttempts int, retryDelays []time.Duration) Decision {
	switch fate := FateOf(f, IsLastAttempt(failedAttempts, retryDelays)); fate {
	case Park:
		return Decision{Fate: fate, FailedAttempts: failedAttempts + 1}
	case Retry:
		return Decision{Fate: fate, FailedAttempts: failedAttempts + 1, Delay: model.RetryDelaysAfter(f.Reason, retryDelays)[failedAttempts]}
	default:
		return Decision{Fate: fate, FailedAttempts: failedAttempts, Delay: f.Pause}
	}
}

// endsRound reports whether the relay records f in its log, so that the next delivery belongs to a new round.
func endsRound(f model.Failure) bool {
	fate := FateOf(f, false)
	return fate == Pause || fate == Retry || fate == Park
}
