package broker

// Outlet is the configuration for sending some topics to one broker or webhook. It holds one validated entry of the "outlets" setting.
// Only holon itself uses this type.
type Outlet struct {
	Name string
	// Topics lists the names of the topics that are sent to the broker, sorted. Each topic is in its module's Public list.
	Topics []string
	// Source is the prefix of each event's CloudEvents source attribute. It replaces "holon" in a source such as holon/order.
	Source string
	// MaxBacklog is the number of unsent events that each module keeps for this destination. If there are more, the oldest are
	// dropped.
	MaxBacklog int
	// Kind is the type of broker, such as "kafka". Target holds the settings for that broker.
	Kind   string
	Target Target
}

// Subscriber returns the subscriber name under which the outbox stores and lists the events for this destination.
func (o Outlet) Subscriber() string { return "outlet." + o.Name }

// Inlet is the configuration for receiving messages from one broker or webhook. A module publishes the messages as its events. An
// Inlet holds one validated entry of the "inlets" setting. Only holon itself uses this type.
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
