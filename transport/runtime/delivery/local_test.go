package delivery_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/model"
)

// newMessages returns messages that share one context.
func newMessages(ctx context.Context, n int) []*message.Message {
	out := make([]*message.Message, n)
	for i := range out {
		out[i] = message.NewMessage("m", nil)
		out[i].SetContext(ctx)
	}
	return out
}

// Close ends the subscriptions. A message that was received before can still be acknowledged, and the others fail with ErrNobody.
func TestLocalClose(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := bus.NewLocal()
		in, err := l.Subscribe(t.Context(), "till.ledger")
		require.NoError(t, err)
		published := make(chan error, 1)
		go func() { published <- l.Publish("till.ledger", newMessages(t.Context(), 3)...) }()
		first := <-in
		require.NoError(t, l.Close())
		_, more := <-in
		require.False(t, more)
		first.Ack()
		partial, ok := errors.AsType[*model.PartialError](<-published)
		require.True(t, ok)
		require.NoError(t, partial.Errs[0])
		require.ErrorIs(t, partial.Errs[1], bus.ErrNobody)
		require.ErrorIs(t, partial.Errs[2], bus.ErrNobody)
		require.ErrorIs(t, l.Publish("till.ledger", newMessages(t.Context(), 1)...), bus.ErrNobody)
		_, err = l.Subscribe(t.Context(), "till.ledger")
		require.ErrorContains(t, err, "closed")
		require.NoError(t, l.Close())
	})
}

// A message that the subscriber does not receive before its deadline fails with ErrNobody.
func TestLocalSubscriberThatDoesNotReceive(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := bus.NewLocal()
		defer l.Close()
		_, err := l.Subscribe(t.Context(), "till.ledger")
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, l.Publish("till.ledger", newMessages(ctx, 2)...), bus.ErrNobody)
	})
}

// Each message keeps its own result, even if another gets no response.
func TestLocalKeepsEachResult(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := bus.NewLocal()
		defer l.Close()
		in, err := l.Subscribe(t.Context(), "till.ledger")
		require.NoError(t, err)
		go func() {
			(<-in).Ack()
			(<-in).Nack()
			<-in
		}()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err = l.Publish("till.ledger", newMessages(ctx, 3)...)
		partial, ok := errors.AsType[*model.PartialError](err)
		require.True(t, ok)
		require.NoError(t, partial.Errs[0])
		_, refused := errors.AsType[*model.RefusedError](partial.Errs[1])
		require.True(t, refused)
		require.EqualError(t, partial.Errs[2], "publish to till.ledger: the subscriber did not respond in time")
		require.EqualError(t, err, "2 of 3 messages were not acknowledged: ")
	})
}
