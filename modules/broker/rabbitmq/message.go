package rabbitmq

import (
	"fmt"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"holon/modules/broker"
)

// The CloudEvents binding for AMQP prefers the first prefix for headers, and lets senders use either.
const (
	prefix      = "cloudEvents_"
	colonPrefix = "cloudEvents:"
)

// traceparent is also a header without a prefix, where tracing libraries look for it.
const traceparent = "traceparent"

func encode(e broker.Event, mode broker.Mode) amqp.Publishing {
	p := amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: e.ID(), Type: e.Type(), Headers: make(amqp.Table, len(e.Attributes)+1)}
	if parent := e.Attributes[traceparent]; parent != "" {
		p.Headers[traceparent] = parent
	}
	if mode == broker.Structured {
		p.ContentType, p.Body = broker.StructuredType, e.Structured()
		return p
	}
	p.ContentType, p.Body = "application/json", e.Data
	for name, value := range e.Attributes {
		if name == "datacontenttype" {
			p.ContentType = value
		} else {
			p.Headers[prefix+name] = value
		}
	}
	return p
}

// headerSize returns an upper bound for the frame that carries the properties and headers of an encoded event.
func headerSize(p amqp.Publishing) int {
	const frameOverhead, headerOverhead = 32, 6
	size := frameOverhead + len(p.MessageId) + len(p.Type) + len(p.ContentType)
	for name, value := range p.Headers {
		size += headerOverhead + len(name) + len(text(value))
	}
	return size
}

func decode(d *amqp.Delivery) broker.Message {
	m := broker.Message{ID: d.MessageId, Key: d.RoutingKey, ContentType: d.ContentType, Body: d.Body, Attributes: make(map[string]string, len(d.Headers))}
	if parent, ok := d.Headers[traceparent]; ok {
		m.Attributes[traceparent] = text(parent)
	}
	for name, value := range d.Headers {
		if strings.HasPrefix(name, prefix) || strings.HasPrefix(name, colonPrefix) {
			m.Attributes[name[len(prefix):]] = text(value)
		}
	}
	return m
}

// text returns a header's value as a string: the binding lets senders use AMQP's own types.
func text(value any) string {
	switch v := value.(type) {
	case nil:
		return ""
	case string:
		return v
	case []byte:
		return string(v)
	case time.Time:
		return v.UTC().Format(time.RFC3339)
	}
	return fmt.Sprint(value)
}
