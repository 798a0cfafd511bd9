package model

import (
	"time"

	"holon/transport/runtime/delivery/codec"
)

// Failure is a subscriber's negative response to one delivery.
type Failure struct {
	Verdict Verdict
	// Reason is the text for operators.
	Reason string
	// Pause is what the handler has requested with events.RetryAfter, or 0. Only a postponed delivery has a pause.
	Pause time.Duration
}

// NewFailure returns the failure for the text of a handler's error. Only the first line is kept, so the stack of a panic stays in the log.
func NewFailure(v Verdict, text string, pause time.Duration) Failure {
	return decodeFailure(v, FirstLine(codec.EncodeReason(text, pause), MaxReasonLength))
}

// FailureOf returns the failure for a Publisher's error for one message.
func FailureOf(err error) Failure {
	return decodeFailure(VerdictOf(err), FirstLine(err.Error(), MaxReasonLength)) // the subscriber's release may sanitize less
}

func decodeFailure(v Verdict, reason string) Failure {
	f := Failure{Verdict: v, Reason: reason}
	if v == VerdictPostponed {
		f.Pause = codec.DecodePause(reason)
	}
	return f
}

// NewAsideError returns the error of a job that waits aside: the subscriber can still handle other events, and a later event of the same key
// may end the wait. v is VerdictPostponed or VerdictNeedsUpgrade.
func NewAsideError(v Verdict, awaited, text string) error {
	return NewRefusedError(v, codec.EncodeAside(awaited, text))
}

// Awaited returns what a failure from NewAsideError waits for. It returns "" for any other failure.
func (f Failure) Awaited() string {
	if f.Verdict != VerdictPostponed && f.Verdict != VerdictNeedsUpgrade {
		return ""
	}
	return codec.DecodeAside(f.Reason)
}

// Err returns the failure as the error of a Publisher.
func (f Failure) Err() error { return NewRefusedError(f.Verdict, f.Reason) }

// PauseOf returns the pause that the handler has requested at the last attempt of a stored delivery, or 0.
func PauseOf(d *Delivery) time.Duration { return codec.DecodePause(d.Reason) }

// Round identifies one attempt of a job, however often its event is sent. Its encoded form is the attribute AttrRound.
type Round = codec.Round

// StoredFailure is a failure that a job's claim keeps for the relay.
type StoredFailure struct {
	Failure
	// IsFetched is true once a delivery has fetched the failure. Round is then the AttrRound that has failed.
	IsFetched bool
	Round     string
}

// StoredFailureOf returns the failure that a written claim has. ok is false if it has none.
func StoredFailureOf(c *Claim) (f StoredFailure, ok bool) {
	stored, ok := codec.DecodeClaimFailure(c.Result.Failure)
	failure := decodeFailure(Verdict(stored.Verdict), stored.Reason)
	return StoredFailure{Failure: failure, IsFetched: stored.IsFetched, Round: stored.Round}, ok
}

// Encode returns the value for Claim.Failure and JobPort.FailJob.
func (f StoredFailure) Encode() string {
	return codec.EncodeClaimFailure(codec.ClaimFailure{Verdict: string(f.Verdict), Reason: f.Reason, IsFetched: f.IsFetched, Round: f.Round})
}

// RetryOf returns the pause that err requests through events.RetryAfter, or 0, and whether err comes from events.Permanent.
func RetryOf(err error) (pause time.Duration, isPermanent bool) {
	return JobPauseOf(err), VerdictOf(err) == VerdictPermanent
}

// WaitForService returns the error of a job that has met an outage. The job backs off together with the subscriber's other jobs that name
// the same service, and holds back no event of another key. A new event of its own key has it tried again at once.
func WaitForService(service, reason string) error {
	return NewAsideError(VerdictPostponed, service, reason)
}

// WaitForUpgrade is like WaitForService, for a job that needs another release. The job is offered to each other instance first.
func WaitForUpgrade(reason string) error {
	return NewAsideError(VerdictNeedsUpgrade, "another release", reason)
}
