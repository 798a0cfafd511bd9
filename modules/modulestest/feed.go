package modulestest

import (
	"context"

	"holon/modules/broker"
	"holon/modules/runtime/kernel"
)

// fakeBroker stands in for a message broker. Through it, Node.Feed sends messages to a module. While the module runs, the channel
// yields the broker.Sink that stores the module's incoming messages.
type fakeBroker chan broker.Sink

// addFakeBrokers creates a fake message broker for each topic that the modules receive from external systems. Each broker is named
// after its topic. addFakeBrokers returns the brokers by topic name.
func (c *config) addFakeBrokers(modulesToRun []kernel.Module) map[string]fakeBroker {
	feeds := make(map[string]fakeBroker)
	for _, m := range modulesToRun {
		for _, t := range m.Inbound {
			name := t.Info().Name
			feeds[name] = make(fakeBroker)
			c.inlets = append(c.inlets, broker.Inlet{Name: name, Module: m.Name, Topic: name, Kind: "test", Source: feeds[name]})
		}
	}
	return feeds
}

// String describes to operators where the messages come from.
func (fakeBroker) String() string { return "the test" }

// Open returns the fake broker itself as its client, because there is nothing to connect to.
func (f fakeBroker) Open(broker.Env) (broker.Receiver, error) { return f, nil }

// Shared returns true, so that every instance of the module receives messages, and not only one replica.
func (fakeBroker) Shared() bool { return true }

// Receive lets Node.Feed write test messages to sink, until ctx ends.
func (f fakeBroker) Receive(ctx context.Context, sink broker.Sink) error {
	for sink.Connected(); ; {
		select {
		case f <- sink:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
