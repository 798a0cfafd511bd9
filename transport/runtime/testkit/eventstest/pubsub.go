package eventstest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/events"
)

// topic is the topic of all tests in this file.
const topic = "till.ledger"

// Pubsub tests the behavior of a Publisher and a Subscriber that the relay relies on.
func Pubsub(t *testing.T, s Setup) {
	t.Run("acknowledged is nil", s.testAcknowledgement)
	t.Run("no subscriber", s.testNoSubscriber)
	t.Run("each message has its outcome", s.testPerMessageResults)
	t.Run("the end of a subscription is no acknowledgement", s.testEndedSubscription)
	t.Run("a missing response ends with the context", s.testMissingResponse)
	t.Run("many publishers", s.testManyPublishers)
	t.Run("subscribing again", s.testResubscribe)
}

func newTestMessages(ctx context.Context, count int) []*message.Message {
	out := make([]*message.Message, count)
	for i := range out {
		out[i] = message.NewMessage(fmt.Sprint(i), []byte(fmt.Sprintf(`{"n":%d}`, i)))
		out[i].Metadata.Set("subject", fmt.Sprint("key", i))
		out[i].SetContext(ctx)
	}
	return out
}

// serveMessages handles each message in a goroutine of its own, as a router does, until the test ends.
func serveMessages(t *testing.T, sub message.Subscriber, handle func(*message.Message)) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	in, err := sub.Subscribe(ctx, topic)
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() {
		for m := range in {
			running.Go(func() { handle(m) })
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (s Setup) testAcknowledgement(t *testing.T) {
	t.Parallel()
	pub, sub := s.Pubsub(t)
	var mu sync.Mutex
	got := make(map[string]string)
	serveMessages(t, sub, func(m *message.Message) {
		mu.Lock()
		got[m.Metadata.Get("subject")] = string(m.Payload)
		mu.Unlock()
		m.Ack()
	})
	require.NoError(t, pub.Publish(topic, newTestMessages(t.Context(), 64)...))
	mu.Lock()
	defer mu.Unlock()
	require.Len(t, got, 64, "when Publish returns, all are handled")
	require.Equal(t, `{"n":7}`, got["key7"])
	require.NoError(t, pub.Publish(topic), "an empty Publish succeeds")
}

func (s Setup) testNoSubscriber(t *testing.T) {
	t.Parallel()
	pub, sub := s.Pubsub(t)
	err := pub.Publish(topic, newTestMessages(t.Context(), 2)...)
	if !s.Refuses {
		require.NoError(t, err)
		handled := make(chan struct{}, 2)
		serveMessages(t, sub, func(m *message.Message) {
			m.Ack()
			handled <- struct{}{}
		})
		<-handled
		<-handled
		return
	}
	require.Error(t, err, "a Publish without a subscriber must fail")
	serveMessages(t, sub, func(m *message.Message) { m.Ack() })
	require.NoError(t, pub.Publish(topic, newTestMessages(t.Context(), 2)...))
	require.Error(t, pub.Publish("till.other", newTestMessages(t.Context(), 1)...), "another topic has no subscriber")
}

func (s Setup) testPerMessageResults(t *testing.T) {
	t.Parallel()
	if !s.Judges {
		return
	}
	pub, sub := s.Pubsub(t)
	serveMessages(t, sub, func(m *message.Message) {
		if m.UUID == "1" || m.UUID == "3" {
			m.Nack()
			return
		}
		m.Ack()
	})
	err := pub.Publish(topic, newTestMessages(t.Context(), 5)...)
	partial, ok := errors.AsType[*events.PartialError](err)
	require.True(t, ok, "%v", err)
	require.Len(t, partial.Errs, 5)
	for i, err := range partial.Errs {
		require.Equal(t, i == 1 || i == 3, err != nil, "message %d: %v", i, err)
	}
	require.ErrorContains(t, err, "2 of 5")
}

func (s Setup) testEndedSubscription(t *testing.T) {
	t.Parallel()
	if !s.Refuses {
		return
	}
	pub, sub := s.Pubsub(t)
	ctx, cancel := context.WithCancel(t.Context())
	in, err := sub.Subscribe(ctx, topic)
	require.NoError(t, err)
	published := make(chan error, 1)
	publishCtx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	go func() { published <- pub.Publish(topic, newTestMessages(publishCtx, 3)...) }()
	first := <-in
	cancel()
	for range in { // later messages get no response
	}
	first.Ack()
	giveUp()
	require.Error(t, <-published)
}

func (s Setup) testMissingResponse(t *testing.T) {
	t.Parallel()
	if !s.Judges {
		return
	}
	pub, sub := s.Pubsub(t)
	var got sync.WaitGroup
	got.Add(1)
	serveMessages(t, sub, func(m *message.Message) {
		if m.UUID == "0" {
			m.Ack()
			return
		}
		got.Done() // neither Ack nor Nack
	})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		got.Wait()
		cancel()
	}()
	require.Error(t, pub.Publish(topic, newTestMessages(ctx, 2)...))
}

func (s Setup) testManyPublishers(t *testing.T) {
	t.Parallel()
	pub, sub := s.Pubsub(t)
	var mu sync.Mutex
	seen := make(map[string]int)
	serveMessages(t, sub, func(m *message.Message) {
		mu.Lock()
		seen[m.UUID]++
		mu.Unlock()
		m.Ack()
	})
	var publishers sync.WaitGroup
	for range 8 {
		publishers.Go(func() {
			for range 20 {
				if err := pub.Publish(topic, newTestMessages(t.Context(), 16)...); err != nil {
					t.Error(err)
				}
			}
		})
	}
	publishers.Wait()
	mu.Lock()
	defer mu.Unlock()
	for id, n := range seen {
		require.Equal(t, 8*20, n, "message %s", id)
	}
	require.Len(t, seen, 16)
}

func (s Setup) testResubscribe(t *testing.T) {
	t.Parallel()
	pub, sub := s.Pubsub(t)
	stop := serveMessages(t, sub, func(m *message.Message) { m.Ack() })
	require.NoError(t, pub.Publish(topic, newTestMessages(t.Context(), 1)...))
	stop()
	serveMessages(t, sub, func(m *message.Message) { m.Ack() })
	require.Eventually(t, func() bool { return pub.Publish(topic, newTestMessages(t.Context(), 1)...) == nil }, time.Minute, time.Millisecond)
}
