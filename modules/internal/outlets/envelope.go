package outlets

import (
	"github.com/ThreeDotsLabs/watermill/message"

	"holon/modules/broker"
)

// passed are the attributes that leave as they are. The relay's others, such as release, stay inside.
var passed = [...]string{
	"id", "type", "subject", "time", "specversion", "datacontenttype", "traceparent", "keyversion", "schemaversion", "cause", "timerid", "replayid",
}

// envelope returns a message of the relay as a CloudEvent.
func envelope(m *message.Message, source string) broker.Event {
	attributes := make(map[string]string, len(passed)+2)
	for _, name := range passed {
		if value := m.Metadata[name]; value != "" {
			attributes[name] = value
		}
	}
	attributes["source"], attributes["partitionkey"] = source, attributes["subject"]
	return broker.Event{Attributes: attributes, Data: m.Payload}
}
