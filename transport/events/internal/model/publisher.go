package model

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"holon/transport/contract"
)

// Publisher is what the relay needs to reach subscribers. The topic of each call is the subscriber's name.
//
// Publish must wait for the result of every message. It returns nil if all were acknowledged, and a *PartialError if it knows the
// result of each. After any other error all messages are sent again, and no attempt is counted.
//
// NewOutbox also accepts a plain message.Publisher, and logs which features are then missing. A wrapper keeps all features if it
// embeds the *Direct that it wraps.
type Publisher interface {
	message.Publisher
	// Since returns since when a subscriber has listened to each of its topics. Without it, a new subscriber does not get the events that
	// were published before the publishing node was upgraded.
	Since(ctx context.Context, subscriber string) (map[string]time.Time, error)
	// Ask sends a request to a subscriber. Without it, a subscriber is not reconciled with the log after a restore.
	Ask(ctx context.Context, subscriber string, req ReconcileRequest) (ReconcileResponse, error)
}

// ReconcileRequest is a request from a publishing node to a subscriber, during the reconciliation after a restore. Every field is
// optional. An empty request returns only the state of the inbox. The subscriber executes Forget before it answers Gaps and Events, and
// answers neither of them in a request with Unhear.
type ReconcileRequest struct {
	// Compared is the run with which the log was last compared. If that is still the current run, the log has every event that the
	// subscriber has handled so far.
	Compared string `cbor:"5,keyasint,omitempty"`
	// Forget lists keys that the subscriber must forget, because it has receipts for them in Gaps.
	Forget []string `cbor:"1,keyasint,omitempty"`
	// Unhear lists keys whose receipts in Gaps the subscriber must remove.
	Unhear []string `cbor:"2,keyasint,omitempty"`
	// Gaps requests the keys of the events that the subscriber has handled in these ranges.
	Gaps []Gap `cbor:"3,keyasint,omitempty"`
	// Events requests which of these events the subscriber has not handled.
	Events []string `cbor:"4,keyasint,omitempty"`
	// HandledAfter requests the ids of the handled events that follow this id.
	HandledAfter *string `cbor:"6,keyasint,omitempty"`
}

// ReconcileResponse is a subscriber's response to a ReconcileRequest.
type ReconcileResponse struct {
	// Run changes whenever the inbox may have been restored or was corrected. It is empty for a subscriber that cannot be reconciled.
	Run string `cbor:"1,keyasint,omitempty"`
	// Known is the id at which a comparison begins. Up to this id, the inbox agreed with the log that it was last compared with.
	Known string `cbor:"2,keyasint,omitempty"`
	// Keys are keys of handled events in the requested gaps. There may be more.
	Keys []string `cbor:"4,keyasint,omitempty"`
	// Missed are the requested events that the subscriber has not handled.
	Missed []string `cbor:"5,keyasint,omitempty"`
	// Shared is true if several nodes may use the inbox at once.
	Shared bool `cbor:"6,keyasint,omitempty"`
	// Lists is true if the subscriber supports HandledAfter. Handled is then one page of the result, oldest first.
	Lists   bool     `cbor:"7,keyasint,omitempty"`
	Handled []string `cbor:"8,keyasint,omitempty"`
}

// RespondFunc executes a ReconcileRequest for one subscriber.
type RespondFunc func(ctx context.Context, req ReconcileRequest) (ReconcileResponse, error)

// AttachFunc registers a subscriber with the source of its messages, which then answers Since and Ask for it until detach is called.
type AttachFunc func(subscriber string, since map[string]time.Time, respond RespondFunc) (detach func())

// StateProvider returns the current state of the keys as events, and none for a key that the module does not have. See modules.Presents.
type StateProvider func(ctx context.Context, keys []string) ([]contract.Fact, error)

// PartialError has the result of each message of one Publish.
type PartialError struct {
	// Errs has one element for each message, which is nil if the message was acknowledged.
	Errs []error
}

// Error returns the number of failures and the first of them.
func (e *PartialError) Error() string {
	failures := slices.DeleteFunc(slices.Clone(e.Errs), func(err error) bool { return err == nil })
	return fmt.Sprintf("%d of %d messages were not acknowledged: %v", len(failures), len(e.Errs), cmp.Or(failures...))
}

// Verdict says what a failure means for a delivery. Its values are sent between nodes, so they must not change.
type Verdict string

const (
	// VerdictRejected counts as an attempt. The delivery is retried, and parked after the last attempt.
	VerdictRejected Verdict = "refused"
	// VerdictPostponed means that the subscriber is unavailable for now. It does not count as an attempt.
	VerdictPostponed Verdict = "later"
	// VerdictNeedsUpgrade means that the event is of a later release than the subscriber's node. It does not count as an attempt, and
	// only this delivery waits for the upgrade.
	VerdictNeedsUpgrade Verdict = "upgrade"
	// VerdictJobRunning is not a failure. The event's job is still running, and the relay sends the event again to get its result.
	VerdictJobRunning Verdict = "working"
	// VerdictJobQueued is like VerdictJobRunning, but the job still waits for a slot, so the relay may move it to another instance.
	VerdictJobQueued Verdict = "queued"
	// VerdictPermanent parks the delivery at once.
	VerdictPermanent Verdict = "hopeless"
)

// RefusedError is a subscriber's negative response to one message.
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

// Error returns the reason.
func (e *RefusedError) Error() string { return e.reason }

// VerdictOf returns the verdict for the error of a message. An error of the transport, such as a lost response, only postpones the
// delivery.
func VerdictOf(failure error) Verdict {
	if r, ok := errors.AsType[*RefusedError](failure); ok {
		return r.verdict
	}
	if errors.Is(failure, ErrNoResponse) {
		return VerdictRejected
	}
	return VerdictPostponed
}

// The consumer writes its verdict and the reason into the message's metadata, because watermill's Nack carries neither.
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
	ErrNoResponse = errors.New("the subscriber did not respond in time")
	// ErrPublishOnly is the error of Since if the publisher can only publish.
	ErrPublishOnly = errors.New("the publisher cannot send requests to a subscriber")
)

// FirstLine returns at most n bytes of a text's first line. It removes NUL bytes and invalid UTF-8, which PostgreSQL cannot store.
func FirstLine(text string, n int) string {
	first, _, _ := strings.Cut(strings.ReplaceAll(text, "\x00", ""), "\n")
	return strings.ToValidUTF8(first[:min(len(first), n)], "")
}

// DefaultInstance means that the relay has chosen no instance. The messages then go to this process if it runs the subscriber, and
// otherwise to an instance that the transport chooses.
const DefaultInstance = ""

type instanceKey struct{}

// WithInstance returns a context for messages that must go to one instance of the subscriber's module.
func WithInstance(ctx context.Context, instance string) context.Context {
	return context.WithValue(ctx, instanceKey{}, instance)
}

// InstanceOf returns the instance that WithInstance has set, or DefaultInstance.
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
