package broker_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/modules/broker"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
)

// watermillFake is a Publisher and a Subscriber that ignores contexts, as Watermill's own packages do.
type watermillFake struct {
	publish  func(*watermillFake, *message.Message) error
	messages chan *message.Message
	closed   chan struct{}
}

func (f *watermillFake) Publish(_ string, all ...*message.Message) error { return f.publish(f, all[0]) }

func (f *watermillFake) Subscribe(context.Context, string) (<-chan *message.Message, error) {
	return f.messages, nil
}

func (f *watermillFake) Close() error {
	close(f.closed)
	return nil
}

// watermillPublishers returns a broker kind with fake publishers, and a channel that receives each publisher that it creates.
func watermillPublishers(publish func(*watermillFake, *message.Message) error) (kindClient, chan *watermillFake) {
	made := make(chan *watermillFake, 100)
	return kindClient(broker.Watermill{Name: "w", Publisher: func(context.Context, broker.WatermillConfig) (message.Publisher, error) {
		f := &watermillFake{publish: publish, closed: make(chan struct{})}
		made <- f
		return f, nil
	}}.Kind()), made
}

func isClosed(c <-chan struct{}) bool {
	synctest.Wait()
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestWatermillReplacesAPublisherThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		proceed := make(chan struct{})
		k, made := watermillPublishers(func(_ *watermillFake, m *message.Message) error {
			switch m.UUID {
			case "slow0":
				<-proceed
			case "e1":
				return errors.New("no room")
			case "e2":
				return events.Permanent(errors.New("bad"))
			case "e3":
				panic("bug")
			}
			return nil
		})
		s, batch := k.openSender(t, "w: {topic: t}"), numberedEvents("e", 100)
		synctest.Wait()
		require.Empty(t, made, "Open does not connect")
		errs := s.sendEach(t, batch...)
		requireBrokerFault(t, errs[1], "no room")
		require.ErrorAs(t, errs[2], new(*model.RefusedError))
		requireBrokerFault(t, errs[3], "panic: bug")
		require.NoError(t, errors.Join(append(errs[4:], errs[0])...))
		first := <-made
		require.False(t, isClosed(first.closed), "a publisher that takes some events is kept")

		slow := make(chan error)
		go func() { slow <- s.Send(t.Context(), numberedEvents("slow", 1)) }()
		synctest.Wait()
		s.requireBrokerError(t, "no room", batch[1])
		s.requireDelivered(t, batch[0])
		require.Len(t, made, 1)
		require.False(t, isClosed(first.closed), "another Send still uses it")
		close(proceed)
		require.NoError(t, <-slow)
		require.True(t, isClosed(first.closed))

		require.NoError(t, s.Close())
		require.True(t, isClosed((<-made).closed))
	})
}

func TestWatermillPublishThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hanging atomic.Int64
		proceed := make(chan struct{})
		k, made := watermillPublishers(func(*watermillFake, *message.Message) error {
			hanging.Add(1)
			<-proceed
			return nil
		})
		s := k.openSender(t, "w: {topic: t}")
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			requireBrokerFault(t, s.Send(ctx, numberedEvents("e", 20)), "has not confirmed")
			cancel()
			require.True(t, isClosed((<-made).closed))
		}
		require.EqualValues(t, 32, hanging.Load())
		require.ErrorContains(t, s.Close(), "has not stopped")
		close(proceed)
	})
}

func TestWatermillConstructorThatHangsAndFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int64
		proceed := make(chan struct{})
		k := kindClient(broker.Watermill{Name: "w", Publisher: func(_ context.Context, c broker.WatermillConfig) (message.Publisher, error) {
			calls.Add(1)
			<-proceed
			return nil, fmt.Errorf("dial u:%s@host with %d bytes", c.Password, len(c.Password))
		}}.Kind())
		require.Nil(t, k.Source)
		file, e := filepath.Join(t.TempDir(), "password"), numberedEvents("e", 1)
		require.NoError(t, os.WriteFile(file, []byte("old\n"), 0o600))
		s := k.openSender(t, fmt.Sprintf("w: {topic: t, use_tls: true, password_file: %s}", file))
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			require.ErrorIs(t, s.Send(ctx, e), context.DeadlineExceeded)
			cancel()
		}
		require.EqualValues(t, 1, calls.Load())
		close(proceed)
		s.requireBrokerError(t, "dial u:***@host with 3 bytes", e...)
		require.NoError(t, os.WriteFile(file, []byte("newer\n"), 0o600))
		s.requireBrokerError(t, "dial u:***@host with 5 bytes", e...)
	})
}

func TestWatermillSubscriberWithManyInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &watermillFake{messages: make(chan *message.Message), closed: make(chan struct{})}
		k := kindClient(broker.Watermill{Name: "w", Subscriber: func(context.Context, broker.WatermillConfig) (message.Subscriber, error) {
			return f, nil
		}}.Kind())
		permits := make(chan struct{})
		in := k.startReceiver(t, "w: {topic: t}", permits)
		var sent []*message.Message
		all := numberedEvents("e", 10)
		for i, e := range all {
			m := message.NewMessage("uuid", e.Data)
			for name, value := range e.Attributes {
				m.Metadata[[]string{"ce-", "Ce-", "ce_", "cloudEvents_", "cloudEvents:"}[i%5]+name] = value
			}
			sent = append(sent, m)
			f.messages <- m
			synctest.Wait()
		}
		require.False(t, isClosed(sent[0].Acked()), "it is not stored yet")
		permits <- struct{}{}
		require.True(t, isClosed(sent[0].Acked()))
		require.Len(t, in.storeCalls(), 2)
		require.Equal(t, all, in.awaitEvents(t, 10))

		in.stop()
		require.True(t, isClosed(f.closed))
		for _, m := range sent[1:] {
			require.False(t, isClosed(m.Acked()) || isClosed(m.Nacked()))
		}
	})
}

func TestWatermillSettings(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		`url: "nats://localhost"`:               "topic is missing",
		`topic: t, mode: json`:                  "binary, structured",
		`topic: t, url: "nats://u:p@localhost"`: "must have no user or password",
		`topic: "shop.{key}"`:                   "unknown placeholder {key}: use {topic}",
		`topic: "shop.{topic"`:                  "unknown placeholder {topic:",
	} {
		require.ErrorContains(t, natsClient.loadSettings(t, natsClient.Target(), "nats: {"+fields+"}"), want, fields)
	}
	require.ErrorContains(t, natsClient.loadSettings(t, natsClient.Source(), `nats: {topic: "{topic}"}`), "an inlet takes no placeholders")
}

// This test opens no connection. The constructor only reports whether it was given a TLS configuration.
func TestWatermillUsesTLSWhereCredentialsWouldLeaveTheMachine(t *testing.T) {
	t.Parallel()
	k := kindClient(broker.Watermill{Name: "w", Publisher: func(_ context.Context, c broker.WatermillConfig) (message.Publisher, error) {
		return nil, fmt.Errorf("TLS is %t", c.TLS != nil)
	}}.Kind())
	for fields, want := range map[string]bool{
		`url: "nats://nats.invalid"`:          false,
		`url: "nats://nats.invalid", user: u`: true,
		`user: u`:                             true,
		`url: "localhost:1,nats.invalid:1", password: hunter2`: true,
		`url: "localhost:1,nats://[::1]:1", password: hunter2`: false,
		`url: localhost, use_tls: true`:                        true,
		`url: localhost, tls: {server_name: n}`:                true,
		`url: nats.invalid, user: u, insecure: true`:           false,
	} {
		k.openSender(t, "w: {topic: t, "+fields+"}").requireBrokerError(t, fmt.Sprint("TLS is ", want), numberedEvents("e", 1)...)
	}
}

func TestWatermillResolvesDuplicateAttributesConsistently(t *testing.T) {
	t.Parallel()
	const n = 50
	f := &watermillFake{messages: make(chan *message.Message, n), closed: make(chan struct{})}
	for range n {
		m := message.NewMessage("uuid", []byte("1"))
		m.Metadata = message.Metadata{"ce-id": "a", "ce_id": "b", "traceparent": "hop", "ce_traceparent": "own"}
		f.messages <- m
	}
	k := kindClient(broker.Watermill{Name: "w", Subscriber: func(context.Context, broker.WatermillConfig) (message.Subscriber, error) {
		return f, nil
	}}.Kind())
	for _, m := range k.startReceiver(t, "w: {topic: t}", nil).awaitMessages(t, n) {
		require.Equal(t, map[string]string{"id": "b", "traceparent": "own"}, m.Attributes)
	}
}
