package broker

// Outlet is one entry of the setting outlets, after it has been loaded and validated. The kernel uses it; module authors do not need
// it.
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

// Subscriber returns the subscriber name under which the outlet's deliveries are stored and listed.
func (o Outlet) Subscriber() string { return "outlet." + o.Name }

// Inlet is one entry of the setting inlets, after it has been loaded and validated. The kernel uses it; module authors do not need it.
type Inlet struct {
	Name string
	// Module is the module that publishes the inlet's messages as events. Its Inbound list contains all topics of the inlet.
	Module string
	// Types maps CloudEvents types to topics. A message whose type maps to "" is acknowledged and ignored.
	Types map[string]string
	// Topic is the topic for messages whose type is not in Types. If it is empty, such messages are parked.
	Topic string
	// Kind is the Name of the broker's [Kind]. Either Source or Hook holds the settings for that broker.
	Kind   string
	Source Source
	Hook   Hook
}
