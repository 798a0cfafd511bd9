package wire

import (
	"encoding/binary"
	"slices"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/peers/trust"
)

// Request is the header and body of one call. In a Handler, the Request and its Body are valid only until the handler returns. The
// handler may keep the strings, roles and scopes, but must not modify them.
type Request struct {
	Method    string
	Caller    string
	Principal contract.Principal
	// Signature is the gateway's signature of Principal, with which the receiver verifies that a gateway has authenticated the user.
	Signature  contract.Signature
	Trace      trace.SpanContext
	Idempotent bool
	Body       []byte
	// Peer is the authenticated identity of the calling node. The server sets it. It is nil if the connection is not authenticated.
	Peer *trust.Peer
	// Repeatable means that the caller will retry on another node if the response is lost. Conn.Suspect fails such calls early when
	// the peer seems dead. The field is not sent.
	Repeatable bool
	// Measured makes the serving node return a Report, the encoded list of calls that the handler makes in turn. On that node, the
	// Handler sets Report to at most 65536 bytes. On the calling node, Conn.Call sets Report when it arrives with the reply or error.
	Measured bool
	Report   []byte
	// Brief makes it cheaper for the serving node to record which calls the handler makes. The node may then omit the source line and
	// the goroutine of each handler's first call.
	Brief bool
	// KeyScope describes the work in which the call's idempotency keys are used.
	KeyScope string
	// KeyOrigin lets another release recognize a retry of the call.
	KeyOrigin string
	// Fields describes the method's types as the caller has them. It is sent only if Module.Digest shows that they may differ.
	Fields string
	// Values are the encoded values of contract.ContextValue with an inherited actor, and Baggage is W3C baggage.
	Values, Baggage string
}

// The tags of the fields in a call's header.
const (
	headerMethod          = 1
	headerCaller          = 2
	headerSubject         = 3
	headerRoles           = 4
	headerTimeLeft        = 5
	headerTrace           = 6
	headerTraceState      = 7
	headerIdempotent      = 8
	headerScopes          = 9
	headerKey             = 10
	headerSignature       = 11
	headerSigner          = 12
	headerMeasured        = 13
	headerBrief           = 14
	headerKeyScope        = 15
	headerFields          = 16
	headerValues          = 17
	headerBaggage         = 18
	headerKeyOrigin       = 19
	headerSignedInAt      = 20
	headerSecondFactor    = 21
	headerSignInSignature = 22
)

// traceSize is the size of a trace id, a span id and the trace flags.
const traceSize = 16 + 8 + 1

// noDeadline is the value of the remaining time for a call that has no deadline. maxTimeLeft caps the remaining time that is accepted
// from a peer.
const (
	noDeadline  time.Duration = -1
	maxTimeLeft               = 365 * 24 * time.Hour
)

// appendCallHeader encodes the header of a call.
func appendCallHeader(b []byte, r *Request, timeLeft time.Duration) []byte {
	b = appendField(b, headerMethod, r.Method)
	b = appendFieldIfSet(b, headerCaller, r.Caller)
	b = appendFieldIfSet(b, headerSubject, r.Principal.Subject)
	b = appendList(b, headerRoles, r.Principal.Roles)
	b = appendList(b, headerScopes, r.Principal.Scopes)
	b = appendFieldIfSet(b, headerKey, r.Principal.Key)
	if !r.Principal.SignedInAt.IsZero() {
		b = appendNumber(b, headerSignedInAt, uint64(r.Principal.SignedInAt.Unix()))
	}
	b = appendFlag(b, headerSecondFactor, r.Principal.HasSecondFactor)
	b = appendFieldIfSet(b, headerSignature, r.Signature.Text)
	b = appendFieldIfSet(b, headerSignInSignature, r.Signature.WithSignIn)
	b = appendFieldIfSet(b, headerSigner, r.Signature.By)
	if timeLeft != noDeadline {
		b = appendNumber(b, headerTimeLeft, uint64(timeLeft/time.Microsecond))
	}
	if r.Trace.IsValid() {
		id, span := r.Trace.TraceID(), r.Trace.SpanID()
		b = append(b, headerTrace, traceSize)
		b = append(b, id[:]...)
		b = append(b, span[:]...)
		b = append(b, byte(r.Trace.TraceFlags()))
		if r.Trace.TraceState().Len() > 0 {
			b = appendField(b, headerTraceState, r.Trace.TraceState().String())
		}
	}
	b = appendFlag(b, headerIdempotent, r.Idempotent)
	b = appendFlag(b, headerMeasured, r.Measured)
	b = appendFlag(b, headerBrief, r.Brief)
	b = appendFieldIfSet(b, headerKeyScope, r.KeyScope)
	b = appendFieldIfSet(b, headerFields, r.Fields)
	b = appendFieldIfSet(b, headerValues, r.Values)
	b = appendFieldIfSet(b, headerBaggage, r.Baggage)
	b = appendFieldIfSet(b, headerKeyOrigin, r.KeyOrigin)
	return b
}

// appendList appends a field whose value is a sequence of length-prefixed strings. It leaves out an empty list.
func appendList(b []byte, tag byte, list []string) []byte {
	if len(list) == 0 {
		return b
	}
	size := 0
	for _, text := range list {
		size += varintLen(uint64(len(text))) + len(text)
	}
	b = append(b, tag)
	b = binary.AppendUvarint(b, uint64(size))
	for _, text := range list {
		b = appendLengthPrefixed(b, text)
	}
	return b
}

// parseCallHeader resets r, fills it from a call's header, and returns the time left until the deadline. It interns the names.
func parseCallHeader(b []byte, r *Request, interner *stringInterner) (timeLeft time.Duration, err error) {
	*r, timeLeft = Request{}, noDeadline
	var state []byte
	for len(b) > 0 {
		var tag byte
		var value []byte
		if tag, value, b, err = cutField(b); err != nil {
			return 0, err
		}
		switch tag {
		case headerMethod:
			r.Method = interner.intern(value)
		case headerCaller:
			r.Caller = interner.intern(value)
		case headerSubject:
			r.Principal.Subject = string(value)
		case headerRoles:
			r.Principal.Roles, err = interner.internList(value)
		case headerScopes:
			r.Principal.Scopes, err = interner.internList(value)
		case headerKey:
			r.Principal.Key = string(value)
		case headerSignedInAt:
			r.Principal.SignedInAt, err = parseUnixTime(value)
		case headerSecondFactor:
			r.Principal.HasSecondFactor = true
		case headerSignature:
			r.Signature.Text = string(value)
		case headerSignInSignature:
			r.Signature.WithSignIn = string(value)
		case headerSigner:
			r.Signature.By = interner.internLongString(value)
		case headerTimeLeft:
			timeLeft, err = parseTimeLeft(value)
		case headerTrace:
			r.Trace, err = parseTrace(value)
		case headerTraceState:
			state = value
		case headerIdempotent:
			r.Idempotent = true
		case headerMeasured:
			r.Measured = true
		case headerBrief:
			r.Brief = true
		case headerKeyScope:
			r.KeyScope = string(value)
		case headerFields:
			r.Fields = string(value)
		case headerValues:
			r.Values = string(value)
		case headerBaggage:
			r.Baggage = string(value)
		case headerKeyOrigin:
			r.KeyOrigin = string(value)
		}
		if err != nil {
			return 0, err
		}
	}
	if r.Method == "" {
		return 0, malformedf("a call without a method")
	}
	if len(state) > 0 && r.Trace.IsValid() {
		// As the W3C specification allows, an invalid tracestate is dropped and the trace continues.
		if parsed, err := trace.ParseTraceState(string(state)); err == nil {
			r.Trace = r.Trace.WithTraceState(parsed)
		}
	}
	return timeLeft, nil
}

func parseTimeLeft(value []byte) (time.Duration, error) {
	micros, err := parseNumber(value)
	if err != nil || micros >= uint64(maxTimeLeft/time.Microsecond) {
		return maxTimeLeft, err
	}
	return time.Duration(micros) * time.Microsecond, nil
}

func parseUnixTime(value []byte) (time.Time, error) {
	seconds, err := parseNumber(value)
	return time.Unix(int64(seconds), 0).UTC(), err
}

func parseTrace(value []byte) (trace.SpanContext, error) {
	if len(value) != traceSize {
		return trace.SpanContext{}, malformedf("a trace of %d bytes", len(value))
	}
	sc := trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID(value[:16]), SpanID: trace.SpanID(value[16:24]),
		TraceFlags: trace.TraceFlags(value[24]), Remote: true,
	})
	if !sc.IsValid() {
		return trace.SpanContext{}, nil
	}
	return sc, nil
}

// cutCallHeader splits a call's message into its header and its body.
func cutCallHeader(message []byte) (header, body []byte, err error) {
	header, body, err = cutLengthPrefixed(message)
	if err == nil && len(header) > maxHeaderSize {
		err = refusalf(reasonOversized, "a header of %d bytes", len(header))
	}
	return header, body, err
}

// These limits bound the memory of a connection's cache of names (stringInterner). They are large enough for the method and module
// names of a real peer.
const (
	maxInternedNames  = 1024
	maxInternedLength = 128
)

// stringInterner returns the same string for the same bytes, so that the names in a call's header need no allocation. Each connection
// has one, which only its read loop uses.
type stringInterner struct {
	texts map[string]string
	lists map[string][]string
	// lastLongText caches the most recent long value, usually a certificate chain.
	lastLongText string
}

func newStringInterner() *stringInterner {
	return &stringInterner{texts: make(map[string]string), lists: make(map[string][]string)}
}

func (n *stringInterner) intern(b []byte) string {
	if s, ok := n.texts[string(b)]; ok {
		return s
	}
	s := string(b)
	if len(n.texts) < maxInternedNames && len(s) <= maxInternedLength {
		n.texts[s] = s
	}
	return s
}

// internLongString returns b as a string, and reuses the previous result if it is equal. It is for certificate chains, which are long and
// rarely differ between calls.
func (n *stringInterner) internLongString(b []byte) string {
	if string(b) != n.lastLongText {
		n.lastLongText = string(b)
	}
	return n.lastLongText
}

// internList decodes a list of names, such as roles, and reuses the slice of an earlier equal list. The slice is shared between calls,
// so it has no spare capacity, and append copies it.
func (n *stringInterner) internList(b []byte) ([]string, error) {
	if list, ok := n.lists[string(b)]; ok {
		return list, nil
	}
	var list []string
	for remaining := b; len(remaining) > 0; {
		text, after, err := cutLengthPrefixed(remaining)
		if err != nil {
			return nil, err
		}
		list, remaining = append(list, n.intern(text)), after
	}
	list = slices.Clip(list)
	if len(n.lists) < maxInternedNames && len(b) <= maxInternedLength {
		n.lists[string(b)] = list
	}
	return list, nil
}
