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
	"github.com/google/uuid"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Event is a fact in its envelope, as it is kept and sent.
type Event struct {
	// ID is a UUIDv7. Ids of one log ascend in the order of commits, also when the clock is set back.
	ID    string `json:"id"`
	Topic string `json:"topic"`
	// Key is what the fact is about, Version the key's version that it made.
	Key     string `json:"key"`
	Version int64  `json:"version"`
	// Schema is the version of the payload's shape.
	Schema int       `json:"schema"`
	Time   time.Time `json:"time"`
	// Trace is the W3C traceparent of the request that led here, "" for none.
	Trace string `json:"trace,omitempty"`
	// Cause is the id of the event whose handling announced this one, "" when a request did.
	Cause string `json:"cause,omitempty"`
	// Timer is the id of the timer that announced this event, "" for none. A timer that is restored from a backup announces another
	// event with the same Timer.
	Timer string `json:"-"`
	// Data is the payload, JSON.
	Data []byte `json:"-"`
}

// Module returns the module that announced the event.
func (e *Event) Module() string {
	module, _, _ := strings.Cut(e.Topic, ".")
	return module
}

// Delivery is an event on its way to one subscriber.
type Delivery struct {
	// ID ascends within a log, in the order of commits.
	ID         int64
	EventID    string
	Key        string
	Subscriber string
	// Replay is the id of the replay that made the delivery, "" for the first one.
	Replay string
	// Attempts is how often the subscriber has refused it, Due when it may be tried next (zero: at once).
	Attempts int
	Due      time.Time
	// Event is nil where only the delivery was read.
	Event *Event
}

// State is where a delivery stands.
type State string

// The states. A delivery that was never refused is Waiting, also while it is in flight.
const (
	Waiting   State = "waiting"
	Retrying  State = "retrying"
	Parked    State = "parked"
	Delivered State = "delivered"
	// Dropped is an outlet's delivery that was dropped, and not replayed since. It is listed, but a Filter cannot ask for it.
	Dropped State = "dropped"
)

// The metadata of a message: attributes of CloudEvents 1.0, then extensions of ours.
const (
	attrID          = "id"
	attrSource      = "source"
	AttrType        = "type"
	attrSubject     = "subject"
	attrTime        = "time"
	attrSpec        = "specversion"
	attrContentType = "datacontenttype"
	attrTrace       = "traceparent"

	attrKeyVersion = "keyversion"
	AttrSchema     = "schemaversion"
	attrCause      = "cause"
	attrTimer      = "timerid"
	attrReplay     = "replayid"
	AttrRelease    = "release"
	// AttrNoWait marks a job that waits at another instance, and must not wait at this one too.
	AttrNoWait = "atonce"
)

const (
	// maxAttributes is how many there are at most.
	maxAttributes = 14

	specVersion = "1.0"
	contentType = "application/json"
	// sourcePrefix leads the module that announced an event.
	sourcePrefix = "holon/"
)

// ToMessage puts an event into the form in which it is handed over.
func ToMessage(e *Event, replay string) *message.Message {
	m := message.NewMessage(e.ID, e.Data)
	meta := make(message.Metadata, maxAttributes)
	meta[attrID], meta[attrSource], meta[AttrType], meta[attrSubject] = e.ID, sourcePrefix+e.Module(), e.Topic, e.Key
	meta[attrTime], meta[attrSpec], meta[attrContentType] = e.Time.Format(time.RFC3339Nano), specVersion, contentType
	meta[attrKeyVersion], meta[AttrSchema] = strconv.FormatInt(e.Version, 10), strconv.Itoa(e.Schema)
	if e.Trace != "" {
		meta[attrTrace] = e.Trace
	}
	if e.Cause != "" {
		meta[attrCause] = e.Cause
	}
	if e.Timer != "" {
		meta[attrTimer] = e.Timer
	}
	if replay != "" {
		meta[attrReplay] = replay
	}
	m.Metadata = meta
	return m
}

// FromMessage reads an event and its replay id. It refuses what no publisher of ours writes.
func FromMessage(m *message.Message) (e *Event, replay string, err error) {
	meta := m.Metadata
	version, badVersion := strconv.ParseInt(meta[attrKeyVersion], 10, 64)
	schema, badSchema := strconv.Atoi(meta[AttrSchema])
	at, badTime := time.Parse(time.RFC3339Nano, meta[attrTime])
	if err := errors.Join(badVersion, badSchema, badTime); err != nil {
		return nil, "", fmt.Errorf("read envelope of %q: %w", m.UUID, err)
	}
	at = at.UTC() // what is read may have an offset that cannot be written
	e = &Event{
		ID: meta[attrID], Topic: meta[AttrType], Key: meta[attrSubject], Version: version, Schema: schema, Time: at,
		Trace: meta[attrTrace], Cause: meta[attrCause], Timer: meta[attrTimer], Data: m.Payload,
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

// Traceparent writes a span as W3C says, "" for none.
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

// WithTrace returns a context that goes on with the trace of an event. What cannot be read is no trace.
func WithTrace(ctx context.Context, parent string) context.Context {
	if parent == "" {
		return ctx
	}
	return propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": parent})
}

// NewID returns a UUIDv7, for a run or a replay. NewV7 fails only if crypto/rand does, and that never returns an error.
func NewID() string { return uuid.Must(uuid.NewV7()).String() }
