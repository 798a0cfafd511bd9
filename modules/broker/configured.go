package broker

// Outlet configures the sending of some topics to one broker or webhook. It is a loaded and validated entry of the setting outlets.
// The kernel uses it; module authors do not need it.
type Outlet struct {
	Name string
	// Topics are the names of the public topics that the outlet sends, sorted.
	Topics []string
	// Source replaces "holon" in the source attribute of each event, as in holon/order.
	Source string
	// MaxBacklog is the number of deliveries that each module keeps for the outlet. If there are more, the oldest are dropped.
	MaxBacklog int
	// Kind is the Name of the broker's [Kind], and Target holds the settings for that broker.
	Kind   string
	Target Target
}

// Subscriber returns the outlet's name as a subscriber. The outbox stores and lists the events for the broker under this name.
func (o Outlet) Subscriber() string { return "outlet." + o.Name }

// Inlet configures the receiving of messages from one broker or webhook, which a module then publishes as events. It is a loaded and
// validated entry of the setting inlets. The kernel uses it; module authors do not need it.
type Inlet struct {
	Name string
	// Module is the module that publishes the inlet's messages as events. Its Inbound list contains all topics of the inlet.
	Module string
	// Types maps CloudEvents types to topics. A message whose type maps to "" is acknowledged and ignored.
	Types map[string]string
	// Topic is the topic for messages whose type is not in Types. If it is empty, such messages are parked, which means kept as dead
	// letters.
	Topic string
	// Kind is the Name of the broker's [Kind]. Either Source or Hook holds the settings for that broker.
	Kind   string
	Source Source
	Hook   Hook
}
