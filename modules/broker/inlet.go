package broker

// Inlet is the configuration for receiving messages from one broker or webhook. A module publishes the messages as its events. An
// Inlet holds one validated entry of the "inlets" setting. Tests give it to modulestest.Inlets.
type Inlet struct {
	Name string
	// Module is the module that publishes the received messages as events. The module must list all their topics in modules.Inbound.
	Module string
	// Types maps CloudEvents types to topics. A message whose type maps to "" is acknowledged and ignored. The entry "*": "" ignores
	// all other types.
	Types map[string]string
	// Topic is the default topic, for messages whose type is not in Types. If Topic is empty, such messages are kept as dead letters.
	Topic string
	// Adapters rewrite each message, in this order. IDHeader names the header that holds a message's ID, and may be empty.
	Adapters []Adapter
	IDHeader string
	// MaxBytes limits the size of a message's data. 0 means events.MaxPayload, or 3 MiB for GitHub's webhooks.
	MaxBytes int
	// Kind is the type of broker, such as "kafka". The broker's settings are in Source if messages are fetched, or in Hook if they
	// arrive as webhooks.
	Kind   string
	Source Source
	Hook   Hook
}
