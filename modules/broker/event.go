package broker

import (
	"cmp"

	"holon/modules/broker/internal/binding"
)

// StructuredType is "application/cloudevents+json", the media type of a CloudEvent whose attributes and data are in one JSON object.
const StructuredType = binding.StructuredType

// Event is a CloudEvent (version 1.0) whose data is JSON.
type Event struct {
	// Attributes holds id, source, type, specversion and all other attributes, including extensions such as partitionkey.
	Attributes map[string]string
	Data       []byte
}

// ID returns the event's id. It is the same each time the event is sent, so a receiver can use it to recognise duplicates.
func (e Event) ID() string { return e.Attributes["id"] }

// Type returns the event's CloudEvents type. For an event that holon sends, the type is the name of the event's topic.
func (e Event) Type() string { return e.Attributes["type"] }

// Key returns the event's partitionkey attribute, or its subject if it has none. The key names what the event is about, and events
// with the same key must stay in order.
func (e Event) Key() string { return cmp.Or(e.Attributes["partitionkey"], e.Attributes["subject"]) }

// Structured encodes the event's attributes and data as one JSON object, of the media type [StructuredType].
func (e Event) Structured() []byte { return binding.StructuredBody(e.Attributes, e.Data) }

// Mode selects how a CloudEvent is encoded in a broker's message. Use it as the type of a setting.
type Mode string

// The two modes that CloudEvents defines.
const (
	// Binary puts the attributes into the message's headers, and the data into its body.
	Binary Mode = "binary"
	// Structured puts both the attributes and the data into the body. See [Event.Structured].
	Structured Mode = "structured"
)
