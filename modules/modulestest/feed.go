package modulestest

import (
	"context"

	"holon/modules"
	"holon/modules/broker"
)

// feedSource is the broker.Source and broker.Receiver behind Node.Feed. While its inlet is running, it offers the inlet's sink on the
// channel, and Feed stores a message through that sink.
type feedSource chan broker.Sink

// addFeeds adds an inlet for each Inbound topic of the modules, named after the topic. It returns the inlets' sources by topic name.
func (c *config) addFeeds(placed []modules.Module) map[string]feedSource {
	feeds := make(map[string]feedSource)
	for _, m := range placed {
		for _, t := range m.Inbound {
			name := t.Info().Name
			feeds[name] = make(feedSource)
			c.inlets = append(c.inlets, broker.Inlet{Name: name, Module: m.Name, Topic: name, Kind: "test", Source: feeds[name]})
		}
	}
	return feeds
}

// String implements broker.Source.
func (feedSource) String() string { return "the test" }

// Open implements broker.Source.
func (f feedSource) Open(broker.Env) (broker.Receiver, error) { return f, nil }

// Shared implements broker.Receiver.
func (feedSource) Shared() bool { return true }

// Receive implements broker.Receiver.
func (f feedSource) Receive(ctx context.Context, sink broker.Sink) error {
	for sink.Connected(); ; {
		select {
		case f <- sink:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
