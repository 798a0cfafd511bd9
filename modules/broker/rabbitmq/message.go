package rabbitmq

import (
	"fmt"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"holon/modules/broker"
	"holon/modules/broker/internal/binding"
)

// encodeEvent converts an event to a persistent AMQP message.
func encodeEvent(e broker.Event, mode broker.Mode) amqp.Publishing {
	p := amqp.Publishing{DeliveryMode: amqp.Persistent, MessageId: e.ID(), Type: e.Type(), Headers: make(amqp.Table, len(e.Attributes)+1)}
	for name, value := range binding.Headers(e.Attributes, binding.AMQPPrefix, mode == broker.Structured) {
		p.Headers[name] = value
	}
	p.ContentType, p.Body = binding.ContentTypeAndBody(e.Attributes, e.Data, mode == broker.Structured)
	return p
}

// headerSize returns an upper bound for the size of the frame that carries a message's properties and headers.
func headerSize(p amqp.Publishing) int {
	const frameOverhead, headerOverhead = 32, 6
	size := frameOverhead + len(p.MessageId) + len(p.Type) + len(p.ContentType)
	for name, value := range p.Headers {
		size += headerOverhead + len(name) + len(headerValueAsText(value))
	}
	return size
}

// decodeDelivery converts an AMQP delivery to a message.
func decodeDelivery(d *amqp.Delivery) broker.Message {
	m := broker.Message{
		ID: d.MessageId, Key: d.RoutingKey, ContentType: d.ContentType, Body: d.Body,
		Attributes: make(map[string]string, len(d.Headers)), Headers: make(map[string]string, len(d.Headers)),
	}
	// Many senders name a message's kind or its id only in these properties. A header of the same name overrides a property.
	for name, value := range map[string]string{"type": d.Type, "correlation_id": d.CorrelationId} {
		if value != "" {
			m.Headers[name] = value
		}
	}
	for name, value := range d.Headers {
		text := headerValueAsText(value)
		m.Headers[strings.ToLower(name)] = text
		binding.AddAttributeFromHeader(m.Attributes, name, text, binding.AMQPPrefix, binding.AMQPColonPrefix)
	}
	return m
}

// headerValueAsText returns a header's value as a string. The CloudEvents binding lets senders use AMQP's own types, such as timestamps.
func headerValueAsText(value any) string {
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
