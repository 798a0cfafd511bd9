package codec

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"

	"holon/transport/runtime/calls/callctx"
)

const (
	// attributesSeparator precedes the attributes in Event.Cause.
	attributesSeparator = "\n"
	// valuesSeparator precedes the context values in Event.Cause and in Timer.Trace. Attributes never contain a line break, so a message
	// from an external system cannot set a value.
	valuesSeparator = "\n\n"
	// failureSeparator precedes the reason why a timer could not fire, at the end of Timer.Trace. Release 0.6 takes the reason for a
	// context value that no module has declared.
	failureSeparator = "&~failure="

	// maxAttributeBytes limits the attributes of one event. CloudEvents requires a receiver to accept whole events of that size.
	maxAttributeBytes = 64 << 10
	// attributeOverhead is added to the size of each attribute. It keeps their number below the limit of url.ParseQuery.
	attributeOverhead = 8
)

// Envelope says where an event comes from.
type Envelope struct {
	// Trace is the W3C traceparent of the request that has caused the event.
	Trace string
	// Cause is the id of the event whose handler has published this one, or names the message of an external system. It is one line.
	Cause string
	// Attributes are those of a message from an external system.
	Attributes Attributes
	// Values are the publisher's context values, as callctx.EncodedValuesOf returns them.
	Values string
	// Actor is the publisher's contract.ActorOf.
	Actor callctx.Actor
	// SourceID is the id of the timer or the staged row that has become the event. If a restore brings that back, the second event has
	// a new id, but the same SourceID.
	SourceID string
}

// EventFields are the fields of an event that hold its envelope.
type EventFields struct{ Trace, Cause, Timer string }

// EncodeEvent packs an envelope into the fields of an event.
func EncodeEvent(e Envelope) EventFields {
	cause := e.Cause
	if e.Attributes != "" {
		cause += attributesSeparator + string(e.Attributes)
	}
	return EventFields{Trace: e.Trace, Cause: appendValues(cause, e), Timer: e.SourceID}
}

// DecodeEvent is the reverse of EncodeEvent.
func DecodeEvent(f EventFields) Envelope {
	text, values, _ := strings.Cut(f.Cause, valuesSeparator)
	cause, attributes, _ := strings.Cut(text, attributesSeparator)
	values, actor := callctx.CutActor(values)
	return Envelope{Trace: f.Trace, Cause: cause, Attributes: Attributes(attributes), Values: values, Actor: actor, SourceID: f.Timer}
}

// EncodeTimer returns the field Trace of a timer. A timer keeps only the trace, the context values and the actor of an envelope.
func EncodeTimer(e Envelope) (trace string) { return appendValues(e.Trace, e) }

// DecodeTimer returns the envelope for the event of a timer, from the timer's fields ID and Trace.
func DecodeTimer(id, trace string) Envelope {
	trace, _, _ = strings.Cut(trace, failureSeparator)
	traceparent, values, _ := strings.Cut(trace, valuesSeparator)
	values, actor := callctx.CutActor(values)
	return Envelope{Trace: traceparent, Values: values, Actor: actor, SourceID: id}
}

// EncodeTimerFailure returns the field Trace of a timer, with the reason why the timer could not fire.
func EncodeTimerFailure(trace, reason string) string {
	e := DecodeTimer("", trace)
	return e.Trace + valuesSeparator + callctx.AppendActor(e.Values, e.Actor) + failureSeparator + url.QueryEscape(reason)
}

// DecodeTimerFailure returns the reason from [EncodeTimerFailure], or "".
func DecodeTimerFailure(trace string) string {
	_, escaped, _ := strings.Cut(trace, failureSeparator)
	reason, _ := url.QueryUnescape(escaped) // EncodeTimerFailure has written it
	return reason
}

func appendValues(text string, e Envelope) string {
	values := callctx.AppendActor(e.Values, e.Actor)
	if values == "" {
		return text
	}
	return text + valuesSeparator + values
}

// Attributes are the CloudEvents attributes of a message, as a URL query. Few handlers read them, so they are parsed only on demand.
type Attributes string

// EncodeAttributes leaves out empty attributes. If the others exceed maxAttributeBytes, it leaves out the longest.
func EncodeAttributes(attributes map[string]string) Attributes {
	size := func(name string) int { return attributeOverhead + len(name) + len(attributes[name]) }
	shortestFirst := func(a, b string) int { return cmp.Or(size(a)-size(b), strings.Compare(a, b)) }
	kept := make(url.Values, len(attributes))
	total := 0
	for _, name := range slices.SortedFunc(maps.Keys(attributes), shortestFirst) {
		total += size(name)
		if total <= maxAttributeBytes && attributes[name] != "" {
			kept.Set(name, attributes[name])
		}
	}
	return Attributes(kept.Encode())
}

// Decode returns the attributes by name, or nil if there are none.
func (a Attributes) Decode() map[string]string {
	if a == "" {
		return nil
	}
	values, _ := url.ParseQuery(string(a)) // EncodeAttributes has written it
	attributes := make(map[string]string, len(values))
	for name := range values {
		attributes[name] = values.Get(name)
	}
	return attributes
}
