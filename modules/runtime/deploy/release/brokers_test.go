package release_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/messaging/outlets"
)

// queue is a broker that sends its messages once.
type queue []broker.Message

func (queue) String() string                             { return "queue" }
func (queue) Shared() bool                               { return true }
func (q queue) Open(broker.Env) (broker.Receiver, error) { return q, nil }

func (q queue) Receive(ctx context.Context, sink broker.Sink) error {
	if err := sink.Store(ctx, q); err != nil {
		return err
	}
	<-ctx.Done()
	return ctx.Err()
}

// deadTarget is a broker that accepts nothing.
type deadTarget struct{}

func (deadTarget) String() string                             { return "dead" }
func (deadTarget) Open(broker.Env) (broker.Sender, error)     { return deadTarget{}, nil }
func (deadTarget) Send(context.Context, []broker.Event) error { return errors.New("down") }
func (deadTarget) Close() error                               { return nil }

func TestInletIsGone(t *testing.T) {
	t.Parallel()
	program := handling(modules.On(sent, archive), modules.Inbound(sent))
	inlet := func(name string, messages ...broker.Message) []broker.Inlet {
		return []broker.Inlet{{Name: name, Module: "bill", Kind: "test", Topic: sent.Name, Source: queue(messages)}}
	}
	onEachEngine(t, func(t *testing.T, s *site) {
		s.inlets = inlet("idle")
		require.Empty(t, s.deploy("1", program))
		s.inlets = inlet("bank", broker.Message{ID: "1", Body: []byte(`{"Number":"1001"}`)})
		require.Empty(t, s.deploy("1", program))
		s.awaitRows(1, `holon_inlet_receipts`)

		s.inlets = inlet("giro")
		require.Equal(t, "refused inlet.bank (1 receipt)", s.check("1", program))
		s.inlets = nil
		require.Empty(t, s.deploy("1", program), "no inlet could repeat the message")
		s.inlets = inlet("giro", broker.Message{ID: "2", Body: []byte(`no JSON`)})
		require.Equal(t, "inlet.bank", s.deploy("1", program))
		s.accept = []string{"inlet.bank"}
		require.Empty(t, s.deploy("1", program))
		s.awaitRows(1, `deliveries WHERE parked = 1`)
		require.Empty(t, s.check("2", program))

		s.inlets = nil
		require.Equal(t, "unchecked inlet.giro (1 waiting event)", s.check("1", program))
		require.Empty(t, s.deploy("1", program), "the parked message waits for its inlet")
	})
}

func TestOutletIsGone(t *testing.T) {
	t.Parallel()
	program := handling(modules.Public(sent))
	outlet := func(name string) []outlets.Destination {
		return []outlets.Destination{{Name: name, Kind: "test", Topics: []string{sent.Name}, Target: deadTarget{}}}
	}
	onEachEngine(t, func(t *testing.T, s *site) {
		s.outlets = outlet("idle")
		require.Empty(t, s.deploy("1", program))
		s.outlets = outlet("books")
		require.Empty(t, s.check("1", program))
		require.Empty(t, s.deploy("1", program))
		s.publish(t.Context(), sent.Fact(invoice{"1001"}))

		s.outlets = outlet("ledger")
		require.Equal(t, "refused outlet.books (1 waiting event)", s.check("1", program))
		require.Equal(t, "outlet.books", s.deploy("1", program))
		s.accept = []string{"outlet.books"}
		require.Empty(t, s.deploy("1", program))
		require.Empty(t, s.deploy("1", program))
		s.awaitRows(1, `deliveries WHERE subscriber = 'outlet.books'`)
	})
}

func TestOutletIsLeftOut(t *testing.T) {
	t.Parallel()
	program := []modules.Module{handling(modules.Public(sent)), moduleOf("file")}
	both := []outlets.Destination{
		{Name: "books", Kind: "test", Topics: []string{sent.Name}, Target: deadTarget{}},
		{Name: "ledger", Kind: "test", Topics: []string{sent.Name}, Target: deadTarget{}},
	}
	onEachEngine(t, func(t *testing.T, s *site) {
		s.outlets = both
		require.Empty(t, s.deploy("1", program...))
		s.publish(t.Context(), sent.Fact(invoice{"1001"}))

		s.outlets = both[:1]
		require.Equal(t, "unsafe outlet.ledger (1 waiting event)", s.check("1", program...))
		require.Empty(t, s.deploy("1", program...), "in an emergency")

		s.outlets = nil
		require.Equal(t, "unchecked outlet.books (1 waiting event)", s.check("2", program...), "without the node's settings")
		s.placed = []string{"file"}
		require.Empty(t, s.check("2", program...))
		s.placed = nil
		if s.server != nil {
			require.Empty(t, s.replica().deploy("1", program...), "a replica that is not configured yet")
		}
		s.outlets = both
		require.Empty(t, s.deploy("1", program...))
		s.awaitRows(2, `deliveries WHERE parked = 0`)
	})
}

func TestInletIsLeftOut(t *testing.T) {
	t.Parallel()
	filed := topicOf("file.sent", byNumber)
	program := []modules.Module{
		handling(modules.On(sent, archive), modules.Inbound(sent)),
		moduleOf("file", filed).With(modules.On(filed, archive), modules.Inbound(filed)),
	}
	bank := broker.Inlet{Name: "bank", Module: "bill", Kind: "test", Topic: sent.Name, Source: queue{{ID: "1", Body: []byte(`{"Number":"1"}`)}}}
	idle := broker.Inlet{Name: "idle", Module: "bill", Kind: "test", Topic: sent.Name, Source: queue{}}
	onEachEngine(t, func(t *testing.T, s *site) {
		for _, s.inlets = range [][]broker.Inlet{{bank, idle}, nil, {idle}} {
			require.Empty(t, s.deploy("1", program...), "an inlet that returns replaces no other")
			s.awaitRows(1, `holon_inlet_receipts`)
		}
		s.inlets = []broker.Inlet{{Name: "bank", Module: "file", Kind: "test", Topic: filed.Name, Source: bank.Source}}
		require.Equal(t, "inlet.bank", s.deploy("1", program...), "its receipts stay in the other module")
	})
}
