package modulestest

import (
	"context"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/broker"
	"holon/transport/contract"
)

// Inlets gives the node inlets, as the setting inlets does. [Node.Feed] needs none.
func Inlets(inlets ...broker.Inlet) Option {
	return func(c *config) { c.inlets = append(c.inlets, inlets...) }
}

// Feed sends a message to an Inbound topic through an inlet, and returns when it is stored. Call [Node.Settled] to wait for its effect.
// A []byte is sent as it is, and any other data as JSON. A message with an id that the topic has had is a repeat, and a bad one is parked.
func (n *Node) Feed(t *testing.T, topic contract.AnyTopic, id string, data any) {
	t.Helper()
	name := topic.Info().Name
	source := n.feeds[name]
	require.NotNil(t, source, "no module of this node has %s in its Inbound topics", name)
	body, isRaw := data.([]byte)
	if !isRaw {
		var err error
		body, err = json.Marshal(data)
		require.NoError(t, err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), settledWithin)
	defer cancel()
	for {
		select {
		case sink := <-source:
			if sink.Store(ctx, []broker.Message{{ID: id, Body: body}}) == nil {
				return
			}
			<-time.After(settledLook) // the module restarts
		case <-ctx.Done():
			require.FailNow(t, "the module has not stored the message: it is stopped, or its backlog is full", name)
		}
	}
}

// feed is a broker.Source that hands its sink to whoever has a message.
type feed chan broker.Sink

// addFeeds gives each Inbound topic an inlet of its name.
func (c *config) addFeeds(placed []modules.Module) map[string]feed {
	feeds := make(map[string]feed)
	for _, m := range placed {
		for _, t := range m.Inbound {
			name := t.Info().Name
			feeds[name] = make(feed)
			c.inlets = append(c.inlets, broker.Inlet{Name: name, Module: m.Name, Topic: name, Kind: "test", Source: feeds[name]})
		}
	}
	return feeds
}

// String is that of broker.Source.
func (feed) String() string { return "the test" }

// Open is that of broker.Source.
func (f feed) Open(broker.Env) (broker.Receiver, error) { return f, nil }

// Shared is that of broker.Receiver.
func (feed) Shared() bool { return true }

// Receive is that of broker.Receiver.
func (f feed) Receive(ctx context.Context, sink broker.Sink) error {
	for sink.Connected(); ; {
		select {
		case f <- sink:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
