package bus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
)

// topic is the topic of all tests in this file.
const topic = "till.ledger"

func newLocal(t *testing.T) *Local {
	t.Helper()
	l := NewLocal()
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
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
func serveMessages(t *testing.T, l *Local, handle func(*message.Message)) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	in, err := l.Subscribe(ctx, topic)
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

func TestAcknowledgement(t *testing.T) {
	t.Parallel()
	l := newLocal(t)
	var mu sync.Mutex
	got := make(map[string]string)
	serveMessages(t, l, func(m *message.Message) {
		mu.Lock()
		got[m.Metadata.Get("subject")] = string(m.Payload)
		mu.Unlock()
		m.Ack()
	})
	require.NoError(t, l.Publish(topic, newTestMessages(t.Context(), 64)...))
	mu.Lock()
	defer mu.Unlock()
	require.Len(t, got, 64, "when Publish returns, all are handled")
	require.Equal(t, `{"n":7}`, got["key7"])
	require.NoError(t, l.Publish(topic), "an empty Publish succeeds")
}

func TestNoSubscriber(t *testing.T) {
	t.Parallel()
	l := newLocal(t)
	err := l.Publish(topic, newTestMessages(t.Context(), 2)...)
	require.Error(t, err, "a Publish without a subscriber must fail")
	serveMessages(t, l, func(m *message.Message) { m.Ack() })
	require.NoError(t, l.Publish(topic, newTestMessages(t.Context(), 2)...))
	require.Error(t, l.Publish("till.other", newTestMessages(t.Context(), 1)...), "another topic has no subscriber")
}

func TestPerMessageResults(t *testing.T) {
	t.Parallel()
	l := newLocal(t)
	serveMessages(t, l, func(m *message.Message) {
		if m.UUID == "1" || m.UUID == "3" {
			m.Nack()
			return
		}
		m.Ack()
	})
	err := l.Publish(topic, newTestMessages(t.Context(), 5)...)
	partial, ok := errors.AsType[*model.PartialError](err)
	require.True(t, ok, "%v", err)
	require.Len(t, partial.Errs, 5)
	for i, err := range partial.Errs {
		require.Equal(t, i == 1 || i == 3, err != nil, "message %d: %v", i, err)
	}
	require.ErrorContains(t, err, "2 of 5")
}

func TestEndedSubscription(t *testing.T) {
	t.Parallel()
	l := newLocal(t)
	ctx, cancel := context.WithCancel(t.Context())
	in, err := l.Subscribe(ctx, topic)
	require.NoError(t, err)
	published := make(chan error, 1)
	publishCtx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	go func() { published <- l.Publish(topic, newTestMessages(publishCtx, 3)...) }()
	first := <-in
	cancel()
	for range in { // later messages get no response
	}
	first.Ack()
	giveUp()
	require.Error(t, <-published)
}

func TestMissingResponse(t *testing.T) {
	t.Parallel()
	l := newLocal(t)
	var got sync.WaitGroup
	got.Add(1)
	serveMessages(t, l, func(m *message.Message) {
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
	require.Error(t, l.Publish(topic, newTestMessages(ctx, 2)...))
}

func TestManyPublishers(t *testing.T) {
	t.Parallel()
	l := newLocal(t)
	var mu sync.Mutex
	seen := make(map[string]int)
	serveMessages(t, l, func(m *message.Message) {
		mu.Lock()
		seen[m.UUID]++
		mu.Unlock()
		m.Ack()
	})
	var publishers sync.WaitGroup
	for range 8 {
		publishers.Go(func() {
			for range 20 {
				if err := l.Publish(topic, newTestMessages(t.Context(), 16)...); err != nil {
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

func TestResubscribe(t *testing.T) {
	t.Parallel()
	l := newLocal(t)
	stop := serveMessages(t, l, func(m *message.Message) { m.Ack() })
	require.NoError(t, l.Publish(topic, newTestMessages(t.Context(), 1)...))
	stop()
	serveMessages(t, l, func(m *message.Message) { m.Ack() })
	require.Eventually(t, func() bool { return l.Publish(topic, newTestMessages(t.Context(), 1)...) == nil }, time.Minute, time.Millisecond)
}
