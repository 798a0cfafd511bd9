// Package binding puts the attributes of a CloudEvent into a message's headers, and finds them there.
package binding

import (
	"cmp"
	"encoding/json"
	"iter"
	"maps"
	"slices"
	"strings"
)

// The prefixes of headers in the CloudEvents bindings. NATS has that of HTTP. The binding for AMQP lets senders use either of its two.
const (
	HTTPPrefix      = "ce-"
	KafkaPrefix     = "ce_"
	AMQPPrefix      = "cloudEvents_"
	AMQPColonPrefix = "cloudEvents:"
)

const (
	// traceparent is also a header without a prefix, where tracing libraries look for it.
	traceparent = "traceparent"
	// dataContentType travels as the message's content type.
	dataContentType = "datacontenttype"
)

// StructuredType is the content type of a message in structured mode.
const StructuredType = "application/cloudevents+json"

// Content returns the content type and the body of a message.
func Content(attributes map[string]string, data []byte, structured bool) (contentType string, body []byte) {
	if structured {
		return StructuredType, Structured(attributes, data)
	}
	return cmp.Or(attributes[dataContentType], "application/json"), data
}

// Structured returns the body of a message in structured mode.
func Structured(attributes map[string]string, data []byte) []byte {
	out := append(make([]byte, 0, 512+len(data)), '{')
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		out = append(appendJSONString(append(appendJSONString(out, name), ':'), attributes[name]), ',')
	}
	return append(append(append(out, `"data":`...), data...), '}')
}

func appendJSONString(out []byte, s string) []byte {
	for i := range len(s) {
		if c := s[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			quoted, _ := json.Marshal(s) // a string always encodes
			return append(out, quoted...)
		}
	}
	return append(append(append(out, '"'), s...), '"')
}

// Headers returns the headers of a message, without its content type. In structured mode the attributes are in the body.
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

// ReadHeader adds a header to attributes if it has one of the prefixes, in any case, or is traceparent. The event's own traceparent is
// preferred to that header, in whichever order they come.
func ReadHeader(attributes map[string]string, name, value string, prefixes ...string) {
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
