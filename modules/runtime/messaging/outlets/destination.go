package outlets

import "holon/modules/broker"

// Destination is one validated entry of the setting outlets: a broker or webhook, and the topics that are sent to it.
type Destination struct {
	Name string
	// Topics lists the names of the topics that are sent to the broker, sorted. Each topic is in its module's Public list.
	Topics []string
	// Source is the prefix of each event's CloudEvents source attribute. It replaces "holon" in a source such as holon/order.
	Source string
	// MaxBacklog is the number of a module's unsent events above which this destination is reported as a problem. They keep waiting.
	MaxBacklog int
	// Kind is the type of broker, such as "kafka". Target holds the settings for that broker.
	Kind   string
	Target broker.Target
}

// Subscriber returns the subscriber name under which the outbox stores and lists the events for this destination.
func (d Destination) Subscriber() string { return "outlet." + d.Name }
