// Package binding implements the parts of the CloudEvents protocol bindings that all kinds of broker share. It encodes an event as the
// headers and body of a message, and reads attributes from headers.
package binding

import (
	"cmp"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strings"
)

// These prefixes go before the name of a CloudEvents attribute in a header, and differ by protocol. NATS uses the same prefix as HTTP.
// AMQP has two prefixes, and senders may use either.
const (
	HTTPPrefix      = "ce-"
	KafkaPrefix     = "ce_"
	AMQPPrefix      = "cloudEvents_"
	AMQPColonPrefix = "cloudEvents:"
)

const (
	// traceparent is also sent as a header without a prefix, because tracing libraries expect it there.
	traceparent = "traceparent"
	// dataContentType is the attribute that is sent as the message's content type, and not as a header.
	dataContentType = "datacontenttype"
)

// StructuredType is the content type of a message whose body holds a whole CloudEvent, with both attributes and data.
const StructuredType = "application/cloudevents+json"

// ContentTypeAndBody returns the content type and the body of the message for an event. If structured is true, the body holds the attributes and
// the data. Otherwise it holds only the data.
func ContentTypeAndBody(attributes map[string]string, data []byte, structured bool) (contentType string, body []byte) {
	if structured {
		return StructuredType, StructuredBody(attributes, data)
	}
	return cmp.Or(attributes[dataContentType], "application/json"), data
}

// StructuredBody returns the body of a message in structured mode: one JSON object with the attributes and the data.
func StructuredBody(attributes map[string]string, data []byte) []byte {
	out := append(make([]byte, 0, 512+len(data)), '{')
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		out = append(appendJSONString(append(appendJSONString(out, name), ':'), attributes[name]), ',')
	}
	return append(append(append(out, `"data":`...), data...), '}')
}

// appendJSONString appends s as a JSON string. It calls the encoder only if s is not plain ASCII or needs escaping.
func appendJSONString(out []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			quoted, _ := json.Marshal(s) // encoding a string cannot fail
			return append(out, quoted...)
		}
	}
	return append(append(append(out, '"'), s...), '"')
}

// Headers returns the headers of the message for an event, except for the content type. If structured is true, the attributes go into
// the body, so the only possible header is traceparent.
func Headers(attributes map[string]string, prefix string, structured bool) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		if parent := attributes[traceparent]; parent != "" && !yield(traceparent, parent) || structured {
			return
		}
		for name, value := range attributes {
			if name != dataContentType && !yield(prefix+name, value) {
				return
			}
		}
	}
}

// AddAttributeFromHeader adds a header to attributes if the header carries a CloudEvents attribute. Such a header has one of the prefixes, or is
// named traceparent. Case is ignored. A traceparent header with a prefix always overrides the header without a prefix.
func AddAttributeFromHeader(attributes map[string]string, name, value string, prefixes ...string) {
	for _, prefix := range prefixes {
		if len(name) > len(prefix) && strings.EqualFold(name[:len(prefix)], prefix) {
			attributes[strings.ToLower(name[len(prefix):])] = value
			return
		}
	}
	if strings.EqualFold(name, traceparent) && attributes[traceparent] == "" {
		attributes[traceparent] = value
	}
}
