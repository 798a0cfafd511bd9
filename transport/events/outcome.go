package events

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/status"
)

// PartialError says what became of the messages of one Publish.
type PartialError struct {
	// Errs has an element for each message, nil for an acknowledged one.
	Errs []error
}

// Error says the first failure and how many there are.
func (e *PartialError) Error() string {
	var first error
	failed := 0
	for _, err := range e.Errs {
		if err != nil {
			failed++
			if first == nil {
				first = err
			}
		}
	}
	return fmt.Sprintf("%d of %d messages were not acknowledged: %v", failed, len(e.Errs), first)
}

// verdict is what a failed hand-over means for the delivery.
type verdict string

const (
	// verdictRejected counts as an attempt.
	verdictRejected verdict = "refused"
	// verdictPostponed does not: who should have handled the event could not.
	verdictPostponed verdict = "later"
	// verdictNeedsUpgrade does not count either: the event is of a later release than the subscriber's node, and waits by itself for its upgrade.
	verdictNeedsUpgrade verdict = "upgrade"
	// verdictJobRunning is no failure: the event's job is at work, and the relay asks again.
	verdictJobRunning verdict = "working"
	// verdictJobQueued is working for a job that waits for its turn, so that the relay may give it to another instance.
	verdictJobQueued verdict = "queued"
	// verdictPermanent parks the event.
	verdictPermanent verdict = "hopeless"
)

// RefusedError is what a subscriber's side said of one message.
type RefusedError struct {
	verdict verdict
	reason  string
	// pause is how long the subscriber's side has asked to be left alone.
	pause time.Duration
	// eventsPerRequest is above 0 if the receiver limits the rate of requests.
	eventsPerRequest int
}

// Refused returns err as a Publisher's refusal of one event. It counts as an attempt: the event is retried, and parked after the last one.
func Refused(err error) error { return &RefusedError{verdict: verdictRejected, reason: err.Error()} }

// Permanent returns err as a Publisher's refusal that no retry can change. The event is parked at once.
func Permanent(err error) error { return &RefusedError{verdict: verdictPermanent, reason: err.Error()} }

// RetryAfter returns err as a Publisher's request to send nothing for a while, at most an hour. It counts as no attempt. An outlet
// also slows down, as for [Throttled] with one event in a request.
func RetryAfter(err error, pause time.Duration) error {
	return &RefusedError{verdict: verdictPostponed, reason: err.Error(), pause: pause, eventsPerRequest: 1}
}

// Throttled returns err as the refusal of a receiver that limits the rate of requests, each of which carries up to eventsPerRequest
// events. The outlet slows down to the rate that the receiver allows. It counts as no attempt.
func Throttled(err error, eventsPerRequest int) error {
	return &RefusedError{verdict: verdictPostponed, reason: err.Error(), eventsPerRequest: max(eventsPerRequest, 1)}
}

// Error is the reason.
func (e *RefusedError) Error() string { return e.reason }

// classify finds what an error of a handler means.
func classify(err error) verdict {
	if errors.Is(err, errPermanent) {
		return verdictPermanent
	}
	if errors.Is(err, errJobQueued) {
		return verdictJobQueued
	}
	if errors.Is(err, errJobRunning) {
		return verdictJobRunning
	}
	if _, later := errors.AsType[*needsUpgradeError](err); later {
		return verdictNeedsUpgrade
	}
	switch status.From(err).Code {
	case status.Unavailable, status.StorageFull, status.Canceled:
		return verdictPostponed
	default:
		return verdictRejected
	}
}

// The answer of a subscriber's side travels in the message's metadata: watermill's Nack has no reason.
const (
	attrVerdict = "holon-verdict"
	attrReason  = "holon-reason"
)

// maxReasonLength bounds what is kept of a reason, in bytes; maxPauseReasonLength what is told of a line that rests.
const (
	maxReasonLength      = 1024
	maxPauseReasonLength = 200
)

// firstLine is the first line of a text, at most n bytes of it, without what PostgreSQL cannot store: NUL and invalid UTF-8.
func firstLine(text string, n int) string {
	first, _, _ := strings.Cut(strings.ReplaceAll(text, "\x00", ""), "\n")
	return strings.ToValidUTF8(first[:min(len(first), n)], "")
}

// nack notes on a message why it is not acknowledged, and says so. The reason is the first line of the error: the
// stack of a panic stays in the log of this node.
func nack(m *message.Message, err error) {
	m.Metadata[attrVerdict] = string(classify(err))
	m.Metadata[attrReason] = firstLine(err.Error(), maxReasonLength)
	m.Nack()
}

// nackError reads what refuse noted, once the message is nacked.
func nackError(m *message.Message) *RefusedError {
	v := verdict(m.Metadata[attrVerdict])
	if v == "" {
		v = verdictRejected // by somebody else's handler, who said no more
	}
	return &RefusedError{verdict: v, reason: m.Metadata[attrReason]}
}
