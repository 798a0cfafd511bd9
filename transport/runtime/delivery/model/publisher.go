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

// Publisher sends messages from the relay to subscribers.
type Publisher interface {
	// Publish waits for the result of every message. It returns nil if all were acknowledged, and a *PartialError if it knows the result
	// of each. After any other error the relay sends all messages again, and counts no failed attempt.
	Publish(subscriber string, messages ...*message.Message) error
	// Instances lists the instances that have a subscriber and can take new work. It must not block or call the relay.
	Instances(subscriber string) []string
	// Since returns the time at which a subscriber first subscribed to each of its topics. During a rolling upgrade, a node may
	// publish events before it knows of a new subscriber. The relay later uses these times to send the subscriber those missed events.
	Since(ctx context.Context, subscriber string) (map[string]time.Time, error)
	// Query sends a ReconcileRequest to a subscriber and returns the response. The relay uses it to find and repair differences between
	// its event log and the subscriber after a restore from a backup.
	Query(ctx context.Context, subscriber string, req ReconcileRequest) (ReconcileResponse, error)
}

// ReconcileRequest is sent by a publishing node to check and repair a subscriber after a restore from a backup. The node uses it to
// compare its event log with the events that the subscriber has handled.
//
// Every field is optional. The response to an empty request only describes the subscriber's record of handled events (its inbox). The
// subscriber executes the field Forget before it answers the fields Gaps and Events. If the field DeleteReceipts is set, it answers neither
// Gaps nor Events.
type ReconcileRequest struct {
	// Compared is the version of the subscriber's record of handled events when the publisher last compared that record with its log.
	// The publisher copies it from ReconcileResponse.Run. If the version is still current, the log contains every event that the
	// subscriber has handled so far.
	Compared string `cbor:"5,keyasint,omitempty"`
	// Forget lists event keys whose data the subscriber must delete, because it has handled events of these keys that the publisher's
	// log has lost. Gaps has the id ranges of the lost events.
	Forget []string `cbor:"1,keyasint,omitempty"`
	// DeleteReceipts lists event keys for which the subscriber must delete its records of handled events. Only the records of events in the
	// id ranges of the field Gaps are deleted.
	DeleteReceipts []string `cbor:"2,keyasint,omitempty"`
	// Gaps are ranges of event ids in which the publisher's log has no events. The subscriber responds with the keys of any events
	// that it has handled in these ranges.
	Gaps []Gap `cbor:"3,keyasint,omitempty"`
	// Events lists event ids. The subscriber responds with the ids among them that it has not handled. A subscriber without a
	// Forget handler responds with the others instead, in ReconcileResponse.Handled.
	Events []string `cbor:"4,keyasint,omitempty"`
	// HandledAfter, if set, makes the subscriber list the ids of the events that it has handled after this event id.
	HandledAfter *string `cbor:"6,keyasint,omitempty"`
	// ListJobs requests the subscriber's running jobs instead of a comparison. If CancelJob is the id of an event, the subscriber cancels
	// that event's job, and lists no other.
	ListJobs  bool   `cbor:"7,keyasint,omitempty"`
	CancelJob string `cbor:"8,keyasint,omitempty"`
}

// ReconcileResponse is the subscriber's report of which events it has handled, in reply to a ReconcileRequest.
type ReconcileResponse struct {
	// Run is an opaque version of the subscriber's record of handled events (its inbox). It changes after a repair, and whenever the
	// inbox may have been restored from a backup. The publisher then compares the inbox with its event log again. Run is empty if the
	// subscriber has no Forget handler.
	Run string `cbor:"1,keyasint,omitempty"`
	// Known is the event id from which the publisher should compare its log with the events that the subscriber has handled. Up to
	// this id, both sides agreed when they were last compared.
	Known string `cbor:"2,keyasint,omitempty"`
	// Keys lists the keys of events that the subscriber has handled in the id ranges of ReconcileRequest.Gaps. The list may be
	// incomplete, so the publisher repeats the request.
	Keys []string `cbor:"4,keyasint,omitempty"`
	// Missed lists the ids from ReconcileRequest.Events that the subscriber has not handled.
	Missed []string `cbor:"5,keyasint,omitempty"`
	// Lists is true if the subscriber can list the events that it has handled. Handled is the first page of that list,
	// oldest first, as requested by ReconcileRequest.HandledAfter.
	Lists   bool     `cbor:"7,keyasint,omitempty"`
	Handled []string `cbor:"8,keyasint,omitempty"`
	// Jobs is the response to ReconcileRequest.ListJobs.
	Jobs []RunningJob `cbor:"9,keyasint,omitempty"`
}

// ReconcileHandlerFunc answers a publishing node that checks or repairs one subscriber after a restore from a backup.
type ReconcileHandlerFunc func(ctx context.Context, req ReconcileRequest) (ReconcileResponse, error)

// Source brings a consumer the messages and the requests for its subscribers. The consumer passes a subscriber's name where watermill
// expects a topic.
type Source interface {
	message.Subscriber
	// Attach registers a subscriber, so that publishing nodes can query it. since has the time of the first subscription to each topic.
	// respond handles the checks after a restore from a backup. Calling detach ends the registration.
	Attach(subscriber string, since map[string]time.Time, respond ReconcileHandlerFunc) (detach func())
}

// StateProvider returns a module's current state for some event keys, as events.StateProvider describes.
type StateProvider func(ctx context.Context, keys []string) ([]contract.Fact, error)

// PartialError is the error of a Publish in which some messages failed. It has the result of each message.
type PartialError struct {
	// Errs has one element for each message. The element is nil if the message was acknowledged.
	Errs []error
}

// Error returns the number of failures and the first of them.
func (e *PartialError) Error() string {
	failures := slices.DeleteFunc(slices.Clone(e.Errs), func(err error) bool { return err == nil })
	return fmt.Sprintf("%d of %d messages were not acknowledged: %v", len(failures), len(e.Errs), cmp.Or(failures...))
}

// Verdict classifies a failed delivery, and tells the relay whether to retry, postpone or give up. Its values are sent between nodes,
// so they must not change.
type Verdict string

const (
	// VerdictRejected means that the handler has failed, which counts as a failed attempt. The delivery is retried, and is parked as a
	// dead letter after the last retry.
	VerdictRejected Verdict = "refused"
	// VerdictPostponed means that the subscriber is unavailable for now. The delivery is sent again later, and no failed attempt is
	// counted.
	VerdictPostponed Verdict = "later"
	// VerdictNeedsUpgrade means that the subscriber's node is too old to know the event's topic or schema. Only this delivery waits
	// for the upgrade, and no failed attempt is counted.
	VerdictNeedsUpgrade Verdict = "upgrade"
	// VerdictJobRunning means that the subscriber is still handling the event in a background job. This is not a failure: the relay
	// sends the event again to get the result.
	VerdictJobRunning Verdict = "working"
	// VerdictJobQueued means that the event's background job has not started, because the subscriber is at its concurrency limit. The
	// relay asks again later, or moves the event to another instance.
	VerdictJobQueued Verdict = "queued"
	// VerdictPermanent means that no retry can succeed. The delivery is parked as a dead letter at once.
	VerdictPermanent Verdict = "hopeless"
)

// RefusedError is a subscriber's negative response to one message.
type RefusedError struct {
	verdict Verdict
	reason  string
	limit   RateLimit
	// cause is set only by NewPermanentError.
	cause error
}

// RateLimit is a receiver's request to slow down. The zero value requests nothing.
type RateLimit struct {
	// Pause is for how long the relay should send nothing.
	Pause time.Duration
	// EventsPerRequest is how many events one request to the receiver carries. It is 0 unless the receiver limits the rate of
	// requests.
	EventsPerRequest int
}

// NewRefusedError returns the error with which a subscriber refuses one message. v tells the relay whether to retry, postpone or give up.
func NewRefusedError(v Verdict, reason string) *RefusedError {
	return &RefusedError{verdict: v, reason: reason}
}

// NewPermanentError returns an error with the text of cause that parks a delivery. It does not wrap cause, whose status code must have no
// effect.
func NewPermanentError(cause error) *RefusedError {
	return &RefusedError{verdict: VerdictPermanent, reason: cause.Error(), cause: cause}
}

// PermanentCauseOf returns the argument of NewPermanentError if err wraps its result, and otherwise nil.
func PermanentCauseOf(err error) error {
	if r, ok := errors.AsType[*RefusedError](err); ok {
		return r.cause
	}
	return nil
}

// NewRateLimitError returns an error that postpones a delivery, and tells the relay to pause or slow down as limit says.
func NewRateLimitError(reason string, limit RateLimit) *RefusedError {
	return &RefusedError{verdict: VerdictPostponed, reason: reason, limit: limit}
}

// RateLimitOf returns the pause or slowdown that a delivery's error requests. It returns the zero value for other errors.
func RateLimitOf(err error) RateLimit {
	if r, ok := errors.AsType[*RefusedError](err); ok {
		return r.limit
	}
	return RateLimit{}
}

// JobPauseOf returns the pause that a job's error requests, or 0 if it requests none.
func JobPauseOf(err error) time.Duration {
	if limit := RateLimitOf(err); limit != (RateLimit{}) {
		return cmp.Or(max(limit.Pause, 0), time.Second) // without any pause, the job would run in a tight loop
	}
	return 0
}

// Error returns the reason.
func (e *RefusedError) Error() string { return e.reason }

// VerdictOf classifies the error of one message, so that the relay knows whether to retry, postpone or give up. ErrNoResponse counts
// as a failed attempt. Any other error that is not a *RefusedError, such as a transport error, only postpones the delivery.
func VerdictOf(failure error) Verdict {
	if r, ok := errors.AsType[*RefusedError](failure); ok {
		return r.verdict
	}
	if errors.Is(failure, ErrNoResponse) {
		return VerdictRejected
	}
	return VerdictPostponed
}

// These metadata keys carry the kind of a failure (its Verdict) and its error text. The consumer sets them on the message, because
// watermill's Nack carries neither.
const (
	AttrVerdict = "holon-verdict"
	AttrReason  = "holon-reason"
)

// MaxReasonLength bounds the reason that is kept for a failed delivery, in bytes.
const MaxReasonLength = 1024

var (
	// ErrPermanent marks a handler's error that no retry can fix. An error that wraps it makes the event a dead letter at once.
	ErrPermanent = errors.New("trying again is of no use")
	// ErrNoResponse is wrapped by the error of a message whose handler has not returned in time. It counts as a failed delivery
	// attempt.
	ErrNoResponse = errors.New("the subscriber did not respond in time")
)

// FirstLine returns at most maxBytes bytes of a text's first line. It removes NUL bytes and invalid UTF-8, which PostgreSQL cannot
// store.
func FirstLine(text string, maxBytes int) string {
	first, _, _ := strings.Cut(strings.ReplaceAll(text, "\x00", ""), "\n")
	return strings.ToValidUTF8(first[:min(len(first), maxBytes)], "")
}

// DefaultInstance means that the relay does not care which instance of the subscriber's module gets a message. The message goes to
// this process if the subscriber runs here. Otherwise the transport chooses an instance.
const DefaultInstance = ""

type instanceKey struct{}

// WithInstance returns a context for messages that must go to one instance of the subscriber's module.
func WithInstance(ctx context.Context, instance string) context.Context {
	return context.WithValue(ctx, instanceKey{}, instance)
}

// InstanceFromContext returns the id of the module instance to which messages with this context must go, as set by WithInstance. It returns
// DefaultInstance if none was set.
func InstanceFromContext(ctx context.Context) string {
	instance, _ := ctx.Value(instanceKey{}).(string)
	return instance
}

// ReleaseSuffixForError returns " of release X" for an error message, or "" if the release is unknown.
func ReleaseSuffixForError(release string) string {
	if release == "" {
		return ""
	}
	return " of release " + release
}
