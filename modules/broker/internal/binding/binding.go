// Package binding puts the attributes of a CloudEvent into a message's headers, and finds them there.
package binding

import (
	"cmp"
	"iter"
	"strings"
)

// The prefixes of headers in the CloudEvents bindings. NATS has that of HTTP. The binding for AMQP lets senders use either of its two.
const (
	HTTP      = "ce-"
	Kafka     = "ce_"
	AMQP      = "cloudEvents_"
	AMQPColon = "cloudEvents:"
)

const (
	// traceparent is also a header without a prefix, where tracing libraries look for it.
	traceparent = "traceparent"
	// dataType travels as the message's content type.
	dataType = "datacontenttype"
)

// ContentType returns the content type of a message in binary mode.
func ContentType(attributes map[string]string) string {
	return cmp.Or(attributes[dataType], "application/json")
}

// Headers returns the headers of a message, without its content type. In structured mode the attributes are in the body.
func Headers(attributes map[string]string, prefix string, structured bool) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		if parent := attributes[traceparent]; parent != "" && !yield(traceparent, parent) || structured {
			return
		}
		for name, value := range attributes {
			if name != dataType && !yield(prefix+name, value) {
				return
			}
		}
	}
}

// Read adds a header to attributes if it has one of the prefixes, in any case, or is traceparent. The event's own traceparent is
// preferred to that header, in whichever order they come.
func Read(attributes map[string]string, name, value string, prefixes ...string) {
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
