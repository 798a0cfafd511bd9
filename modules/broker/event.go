package broker

import (
	"cmp"

	"holon/modules/broker/internal/binding"
)

// StructuredType is the media type of a CloudEvent whose attributes and data are in one JSON object.
const StructuredType = binding.StructuredType

// Event is a CloudEvent 1.0 whose data is JSON.
type Event struct {
	// Attributes have id, source, type, specversion and the other attributes, with extensions such as partitionkey.
	Attributes map[string]string
	Data       []byte
}

// ID returns the event's id, which is the same each time that it is sent.
func (e Event) ID() string { return e.Attributes["id"] }

// Type returns the event's type. For an outlet's event it is the topic.
func (e Event) Type() string { return e.Attributes["type"] }

// Key returns what the event is about: its partitionkey, or else its subject.
func (e Event) Key() string { return cmp.Or(e.Attributes["partitionkey"], e.Attributes["subject"]) }

// Structured returns the event as one JSON object, of the media type [StructuredType].
func (e Event) Structured() []byte { return binding.Structured(e.Attributes, e.Data) }

// Mode is how a CloudEvent is put into a broker's message. It is a setting with the values binary and structured.
type Mode string

const (
	// Binary puts the attributes into headers, and the data into the body.
	Binary Mode = "binary"
	// Structured puts both into the body: see [Event.Structured].
	Structured Mode = "structured"
)
