// Package model has the data types, ports and small helpers that the parts of package delivery share.
//
//   - event.go has [Event] and [Delivery], and converts an event to and from a watermill message.
//   - envelope.go has [Envelope], and failure.go has [Failure]. Both are the typed form of what released types hold in strings, which
//     package codec reads and writes.
//   - store.go has [Ports], the interfaces of a module's database, with their arguments and results.
//   - publisher.go has [Publisher], the port to subscribers, and [Verdict], which says what a failure means for a delivery.
//   - successors.go has [Successors], with which several events of one key share a message.
//   - overtaking.go has the rules that keep a retried event from arriving after a later one.
//   - history.go has [History], which knows about the program's other releases.
//   - jobs.go has [JobPort], which stores the claims of running jobs, and [JobRequest], which lists or cancels them.
//   - staging.go has [StagingPort], which holds the events that wait to enter the log.
//   - settings.go has [Settings], and the limits on which the relay and the consumer must agree.
//   - errors.go has helpers for the errors of handlers.
//   - upkeep.go has [OutageLogger], which logs repeated failures, and [DeleteExpiredPeriodically], which removes expired rows.
package model

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/tracedetail"
)

// Event is a published event as it is stored and sent: the JSON payload with its metadata.
type Event struct {
	// ID is a UUIDv7. On SQLite the ids of one log ascend in the order of commits, even if the clock is set back. On PostgreSQL,
	// concurrent transactions may commit in another order.
	ID    string `json:"id"`
	Topic string `json:"topic"`
	// Key identifies the thing that the event is about, and Version is that thing's version after the event. In a module with tenants, Key
	// also has the tenant; see tenancy.Split.
	Key     string `json:"key"`
	Version int64  `json:"version"`
	// Schema is the version of the payload's format.
	Schema int       `json:"schema"`
	Time   time.Time `json:"time"`
	// Trace is the W3C traceparent of the request that caused the event, or empty.
	Trace string `json:"trace,omitempty"`
	// Cause is the id of the event whose handler published this event. For an event from an external system, it names the sender's
	// message, and may have a second line that [Event.Attributes] reads. It is empty for any other event. The publisher's
	// context values follow in a third line, if it has any.
	Cause string `json:"cause,omitempty"`
	// Timer is the id of the timer, the staged row or the parked message that this event comes from, or empty. If that yields a second
	// event, as after a restore from a backup, it has the same id here.
	Timer string `json:"-"`
	// Data is the payload in JSON.
	Data []byte `json:"-"`
	// RemovedFields lists the fields that a release has removed from the topic, as in shape.History. It is not stored, but set on the way
	// to a handler.
	RemovedFields []string `json:"-"`
}

// Module returns the name of the module that published the event.
func (e *Event) Module() string {
	module, _, _ := strings.Cut(e.Topic, ".")
	return module
}

// CauseWithoutAttributes returns the part of Cause that is meant for operators.
func (e *Event) CauseWithoutAttributes() string { return EnvelopeOf(e).Cause }

// Attributes returns the CloudEvents attributes of the message that an external system has sent. It returns nil for any other event.
func (e *Event) Attributes() map[string]string { return EnvelopeOf(e).Attributes.Decode() }

// IsFromInlet reports whether an external system has sent the event. Its payload is then the sender's own JSON.
func (e *Event) IsFromInlet() bool { return strings.HasPrefix(e.Cause, "inlet ") }

// Delivery is an event on its way to one subscriber.
type Delivery struct {
	// ID numbers the deliveries of one event log in ascending order. On SQLite that is also the order of commits, but not on
	// PostgreSQL.
	ID         int64
	EventID    string
	Key        string
	Subscriber string
	// Replay is set if this delivery sends an event once more, for example after an operator's "holon events replay". It is the id of
	// that replay. It is empty for an event's original delivery.
	Replay string
	// Attempts counts the failed attempts. Due is the earliest time of the next attempt; zero means at once.
	Attempts int
	Due      time.Time
	// Event is the event to deliver. It is nil if only the delivery's row was read from the log.
	Event *Event
	// Topic is the event's topic, and Reason the last error. If a store leaves Topic empty, all topics of a subscriber back off together.
	Topic, Reason string
}

// State says how far a delivery has got: waiting, running, retrying, parked, delivered or dropped.
type State string

// The states of a delivery. It is Waiting until an attempt fails, even while it is in flight. It is Retrying after a failed attempt,
// and Parked (a dead letter) when no retry is left. Waiting and retrying deliveries are called open.
const (
	Waiting   State = "waiting"
	Retrying  State = "retrying"
	Parked    State = "parked"
	Delivered State = "delivered"
	// Dropped means that a delivery to an external system (an outlet) was discarded, and has not been replayed since. Lists show this
	// state, but a Filter cannot select it.
	Dropped State = "dropped"
	// Running means that the job of an open delivery is running. The log does not store this state: delivery.Admin asks the subscriber.
	Running State = "running"
)

// The keys of a message's metadata: first the attributes of CloudEvents 1.0, then holon's extensions.
const (
	AttrID          = "id"
	attrSource      = "source"
	AttrType        = "type"
	attrSubject     = "subject"
	attrTime        = "time"
	attrSpec        = "specversion"
	attrContentType = "datacontenttype"
	attrTrace       = "traceparent"

	attrKeyVersion = "keyversion"
	AttrSchema     = "schemaversion"
	AttrCause      = "cause"
	attrTimer      = "timerid"
	attrReplay     = "replayid"
	AttrRelease    = "release"
	// AttrNoWait tells the subscriber to handle the event only if its handler can start at once. The relay sets it when it offers an
	// event to a second instance, because the first instance is busy.
	AttrNoWait = "atonce"
	// AttrFailures counts the delivery's failed attempts, if there are any. AttrLastAttempt is set if another failure parks the delivery.
	AttrFailures    = "failures"
	AttrLastAttempt = "lastattempt"
	// AttrRound changes whenever the log has recorded a job's failure or an operator's command. A round is sent again if its result
	// was lost, or by a second relay while a node joins.
	AttrRound = "round"
	// AttrRemovedFields has Event.RemovedFields. AttrOtherNames names the subscribers of other releases that may have handled the event
	// with the same handler. Both are separated by commas.
	AttrRemovedFields = "removedfields"
	AttrOtherNames    = "othernames"
)

const (
	// maxAttributes is the number of metadata entries for which a new message preallocates space.
	maxAttributes = 14

	specVersion = "1.0"
	contentType = "application/json"
	// sourcePrefix begins a message's CloudEvents attribute "source". The name of the publishing module follows.
	sourcePrefix = "holon/"
)

// ToMessage converts an event into a watermill message. replayID is the id of the replay that sends the event again, and is empty for
// the first delivery.
func ToMessage(e *Event, replayID string) *message.Message {
	m := message.NewMessage(e.ID, e.Data)
	meta := make(message.Metadata, maxAttributes)
	meta[AttrID] = e.ID
	meta[attrSource] = sourcePrefix + e.Module()
	meta[AttrType] = e.Topic
	meta[attrSubject] = tenancy.Repair(e.Key)
	meta[attrTime] = e.Time.Format(time.RFC3339Nano)
	meta[attrSpec] = specVersion
	meta[attrContentType] = contentType
	meta[attrKeyVersion] = strconv.FormatInt(e.Version, 10)
	meta[AttrSchema] = strconv.Itoa(e.Schema)
	if e.Trace != "" {
		meta[attrTrace] = e.Trace
	}
	if e.Cause != "" {
		meta[AttrCause] = e.Cause
	}
	if e.Timer != "" {
		meta[attrTimer] = e.Timer
	}
	if replayID != "" {
		meta[attrReplay] = replayID
	}
	m.Metadata = meta
	return m
}

// FromMessage returns the event and the replay id of a message. It rejects metadata that ToMessage would not have written.
func FromMessage(m *message.Message) (e *Event, replayID string, err error) {
	meta := m.Metadata
	version, badVersion := strconv.ParseInt(meta[attrKeyVersion], 10, 64)
	schema, badSchema := strconv.Atoi(meta[AttrSchema])
	at, badTime := time.Parse(time.RFC3339Nano, meta[attrTime])
	if err := errors.Join(badVersion, badSchema, badTime); err != nil {
		return nil, "", fmt.Errorf("read envelope of %q: %w", m.UUID, err)
	}
	at = at.UTC() // the parser accepts offsets that cannot be formatted again
	e = &Event{
		ID: meta[AttrID], Topic: meta[AttrType], Key: meta[attrSubject], Version: version, Schema: schema, Time: at,
		Trace: meta[attrTrace], Cause: meta[AttrCause], Timer: meta[attrTimer], Data: m.Payload,
	}
	switch {
	case meta[attrSpec] != specVersion:
		return nil, "", fmt.Errorf("read envelope of %q: specversion is %q, not %s", m.UUID, meta[attrSpec], specVersion)
	case at.Year() < 0 || at.Year() > 9999:
		return nil, "", fmt.Errorf("read envelope of %q: the year %d is not one of RFC 3339", m.UUID, at.Year())
	case e.ID == "" || e.Topic == "":
		return nil, "", fmt.Errorf("read envelope of %q: it names no event or no topic", m.UUID)
	}
	return e, meta[attrReplay], nil
}

// Traceparent formats a span as a W3C traceparent. It returns "" for an invalid span.
func Traceparent(s trace.SpanContext) string {
	if !s.IsValid() {
		return ""
	}
	var buf [55]byte
	id, span := s.TraceID(), s.SpanID()
	copy(buf[:], "00-")
	hex.Encode(buf[3:35], id[:])
	buf[35] = '-'
	hex.Encode(buf[36:52], span[:])
	copy(buf[52:], "-00")
	if s.IsSampled() {
		buf[54] = '1'
	}
	return string(buf[:])
}

// WithTrace returns a context that continues the trace of a traceparent. It ignores a traceparent that cannot be parsed.
func WithTrace(ctx context.Context, traceparent string) context.Context {
	if traceparent == "" {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": traceparent})
}

// LogAttrs returns the log attributes that describe an event. The trace comes from the context.
func LogAttrs(subscriber string, e *Event) []any {
	out := tenancy.LogAttrs(e.Key, "subscriber", subscriber, "topic", e.Topic, "event", e.ID, "key", tenancy.PlainKey(e.Key), "version", e.Version)
	if cause := e.CauseWithoutAttributes(); cause != "" {
		out = append(out, "cause", cause)
	}
	return out
}

// KeySpanAttrs returns the span attributes for the stored key of an event or a timer.
func KeySpanAttrs(stored string) []attribute.KeyValue {
	key, tenant := tenancy.Split(stored)
	attrs := []attribute.KeyValue{attribute.String("holon.key", key)}
	if tenant.ID != "" {
		attrs = append(attrs, tracedetail.TenantKey.String(tenant.ID))
	}
	return attrs
}

// MaxPayload is the size of the largest payload that an event may have, in bytes.
const MaxPayload = 256 << 10

// States returns the states that a Filter can select in a log. delivery.Admin.List also accepts Running.
func States() []State {
	return []State{Waiting, Retrying, Parked, Delivered}
}
