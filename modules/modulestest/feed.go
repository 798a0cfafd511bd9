package modulestest

import (
	"context"

	"holon/modules"
	"holon/modules/broker"
)

// feedSource is a broker.Source that hands its sink to whoever has a message.
type feedSource chan broker.Sink

// addFeeds gives each Inbound topic an inlet of its name.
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

// String is that of broker.Source.
func (feedSource) String() string { return "the test" }

// Open is that of broker.Source.
func (f feedSource) Open(broker.Env) (broker.Receiver, error) { return f, nil }

// Shared is that of broker.Receiver.
func (feedSource) Shared() bool { return true }

// Receive is that of broker.Receiver.
func (f feedSource) Receive(ctx context.Context, sink broker.Sink) error {
	for sink.Connected(); ; {
		select {
		case f <- sink:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
