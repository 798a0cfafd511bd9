package broker

// Outlet is an entry of the setting outlets, as the kernel gets it.
type Outlet struct {
	Name string
	// Topics are the names of public topics, sorted.
	Topics []string
	// Source replaces "holon" in the source attribute of the events, such as holon/order.
	Source string
	// MaxBacklog is how many deliveries each module keeps for the outlet. Beyond it the oldest are dropped.
	MaxBacklog int
	// Kind is the name of the broker's Kind.
	Kind   string
	Target Target
}

// Subscriber returns the name under which the outlet's deliveries are stored and listed.
func (o Outlet) Subscriber() string { return "outlet." + o.Name }

// Inlet is an entry of the setting inlets, as the kernel gets it.
type Inlet struct {
	Name string
	// Module announces the messages. All topics of the inlet are in its Inbound.
	Module string
	// Types maps CloudEvents types to topics. Messages of a type that maps to "" are acknowledged and ignored.
	Types map[string]string
	// Topic takes all other messages. If it is empty, they are parked.
	Topic string
	// Kind is the name of the broker's Kind. One of Source and Hook is set.
	Kind   string
	Source Source
	Hook   Hook
}
