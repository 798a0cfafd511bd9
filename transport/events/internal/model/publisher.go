package model

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/contract"
)

// Publisher is what the relay needs to reach subscribers. The topic of each call is the subscriber's name.
//
// Publish must settle every message before it returns. Its error is nil when all were acknowledged, a *PartialError when it knows the
// result of each, and any other error when they are to be sent again. Such an error counts as no attempt.
//
// NewOutbox also takes a plain message.Publisher, and logs what it then does without. A wrapper keeps everything if it embeds the
// *Direct that it wraps.
type Publisher interface {
	message.Publisher
	// Since returns since when a subscriber has listened to each of its topics. Without it, a new subscriber does not get the events that
	// were published before the publishing node was upgraded.
	Since(ctx context.Context, subscriber string) (map[string]time.Time, error)
	// Ask sends a request to a subscriber. Without it, a subscriber is not reconciled with the log after a restore.
	Ask(ctx context.Context, subscriber string, req ReconcileRequest) (ReconcileResponse, error)
}

// ReconcileRequest is what a log asks a subscriber's side. Its fields are answered one after the other; an empty one asks nothing.
type ReconcileRequest struct {
	// Compared is the run that the log was compared with last: all that the side has handled until now is known to both.
	Compared string `cbor:"5,keyasint,omitempty"`
	// Forget are keys to be forgotten, because of their receipts in the gaps.
	Forget []string `cbor:"1,keyasint,omitempty"`
	// Unhear are keys whose receipts in the gaps are to be removed.
	Unhear []string `cbor:"2,keyasint,omitempty"`
	// Gaps asks for keys that were heard of there.
	Gaps []Gap `cbor:"3,keyasint,omitempty"`
	// Events asks which of them were not handled.
	Events []string `cbor:"4,keyasint,omitempty"`
	// HandledAfter asks for the events after this one that were handled.
	HandledAfter *string `cbor:"6,keyasint,omitempty"`
}

// ReconcileResponse is what the side answers.
type ReconcileResponse struct {
	// Run is the side's present run, "" for a subscriber that cannot be compared.
	Run string `cbor:"1,keyasint,omitempty"`
	// Known is where a comparison begins: up to this id, the side has handled the events of the log that it was compared with last.
	Known string `cbor:"2,keyasint,omitempty"`
	// Keys were heard of in the gaps. There may be more.
	Keys []string `cbor:"4,keyasint,omitempty"`
	// Missed are the events that were not handled.
	Missed []string `cbor:"5,keyasint,omitempty"`
	// Shared says that several nodes may have the side's data at once.
	Shared bool `cbor:"6,keyasint,omitempty"`
	// Lists says that the side answers HandledAfter, and Handled is that answer, oldest first. There may be more.
	Lists   bool     `cbor:"7,keyasint,omitempty"`
	Handled []string `cbor:"8,keyasint,omitempty"`
}

// RespondFunc executes a ReconcileRequest for one subscriber.
type RespondFunc func(ctx context.Context, req ReconcileRequest) (ReconcileResponse, error)

// AttachFunc registers a subscriber with the source of its messages, which then answers Since and Ask for it until detach is called.
type AttachFunc func(subscriber string, since map[string]time.Time, respond RespondFunc) (detach func())

// StateProvider returns the current state of the keys as events, and none for a key that the module does not have. See modules.Presents.
type StateProvider func(ctx context.Context, keys []string) ([]contract.Fact, error)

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

// Verdict is what a failed hand-over means for the delivery.
type Verdict string

const (
	// VerdictRejected counts as an attempt.
	VerdictRejected Verdict = "refused"
	// VerdictPostponed does not: who should have handled the event could not.
	VerdictPostponed Verdict = "later"
	// VerdictNeedsUpgrade does not count either: the event is of a later release than the subscriber's node, and waits by itself for its upgrade.
	VerdictNeedsUpgrade Verdict = "upgrade"
	// VerdictJobRunning is no failure: the event's job is at work, and the relay asks again.
	VerdictJobRunning Verdict = "working"
	// VerdictJobQueued is working for a job that waits for its turn, so that the relay may give it to another instance.
	VerdictJobQueued Verdict = "queued"
	// VerdictPermanent parks the event.
	VerdictPermanent Verdict = "hopeless"
)

// RefusedError is what a subscriber's side said of one message.
type RefusedError struct {
	verdict Verdict
	reason  string
	limit   RateLimit
}

// RateLimit is a receiver's request to slow down. The zero value requests nothing.
type RateLimit struct {
	// Pause is for how long the relay should send nothing.
	Pause time.Duration
	// EventsPerRequest is above 0 if the receiver limits the rate of requests, and is how many events one request carries.
	EventsPerRequest int
}

// NewRefusal returns a refusal with a verdict.
func NewRefusal(v Verdict, reason string) *RefusedError {
	return &RefusedError{verdict: v, reason: reason}
}

// NewRateLimited returns a refusal that postpones the delivery, and requests a limit.
func NewRateLimited(reason string, limit RateLimit) *RefusedError {
	return &RefusedError{verdict: VerdictPostponed, reason: reason, limit: limit}
}

// RateLimitOf returns the limit that an error requests, if any.
func RateLimitOf(err error) RateLimit {
	if r, ok := errors.AsType[*RefusedError](err); ok {
		return r.limit
	}
	return RateLimit{}
}

// Error is the reason.
func (e *RefusedError) Error() string { return e.reason }

// VerdictOf finds what a failed hand-over means. An answer that was lost on its way is no refusal.
func VerdictOf(failure error) Verdict {
	if r, ok := errors.AsType[*RefusedError](failure); ok {
		return r.verdict
	}
	if errors.Is(failure, ErrNoResponse) {
		return VerdictRejected
	}
	return VerdictPostponed
}

// The answer of a subscriber's side travels in the message's metadata: watermill's Nack has no reason.
const (
	AttrVerdict = "holon-verdict"
	AttrReason  = "holon-reason"
)

// MaxReasonLength bounds the reason that is kept for a failed delivery, in bytes.
const MaxReasonLength = 1024

var (
	// ErrPermanent is wrapped by a handler's error that no retry can change. The event is parked at once.
	ErrPermanent = errors.New("trying again is of no use")
	// ErrNoResponse is wrapped by the error of a message whose handler has not returned in time. It counts as an attempt.
	ErrNoResponse = errors.New("the subscriber gave no answer in time")
	// ErrPublishOnly is the error of Since if the publisher can only publish.
	ErrPublishOnly = errors.New("the publisher cannot ask a subscriber")
)

// FirstLine is the first line of a text, at most n bytes of it, without what PostgreSQL cannot store: NUL and invalid UTF-8.
func FirstLine(text string, n int) string {
	first, _, _ := strings.Cut(strings.ReplaceAll(text, "\x00", ""), "\n")
	return strings.ToValidUTF8(first[:min(len(first), n)], "")
}

// DefaultInstance stands for the instance that gets a subscriber's events when nobody chooses: this process if it runs the subscriber.
const DefaultInstance = ""

type instanceKey struct{}

func WithInstance(ctx context.Context, instance string) context.Context {
	return context.WithValue(ctx, instanceKey{}, instance)
}

func InstanceOf(ctx context.Context) string {
	instance, _ := ctx.Value(instanceKey{}).(string)
	return instance
}

// ReleaseSuffix returns " of release X" for an error message, or "" if the release is unknown.
func ReleaseSuffix(release string) string {
	if release == "" {
		return ""
	}
	return " of release " + release
}
