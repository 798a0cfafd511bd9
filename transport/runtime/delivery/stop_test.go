package delivery_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/testkit/eventstest"
)

// Stop waits for the outstanding responses, saves their results, and sends nothing more.
func TestStop(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, d := runWithManualPreparation(t)
		h.sell(t, sale{Key: "held", Version: 1}, sale{Key: "free", Version: 1})
		<-d.arrived
		h.sell(t, sale{Key: "held", Version: 2})
		stopped := make(chan struct{})
		go func() {
			h.outbox.Stop()
			close(stopped)
		}()
		advance(time.Second)
		requireOpen(t, stopped)
		d.answer <- nil
		<-stopped
		require.Equal(t, 1, h.countOpen(t), "the marks are written")
		h.requireOrder(t, 2)
		h.sell(t, sale{Key: "late", Version: 1})
		advance(time.Minute)
		require.Empty(t, d.arrived)
		require.Equal(t, 2, h.countOpen(t))
		h.outbox.Stop() // a second Stop does nothing
	})
}

// Stop leaves unsent deliveries to the next process.
func TestStopWithUnsentDeliveries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		release := make(chan struct{})
		h.publisher = publisherFunc(func(topic string, messages ...*message.Message) error {
			<-release
			return h.local.Publish(topic, messages...)
		})
		h.run(t)
		const keys = (relay.MaxSends + 2) * relay.BatchSize
		h.sellEach(t, keys, 1, 1)
		advance(time.Second)
		time.AfterFunc(time.Second, func() { close(release) })
		h.outbox.Stop()
		posted := len(h.postings(t))
		require.Positive(t, posted, "what was handed over is waited for")
		require.LessOrEqual(t, posted, relay.MaxSends*relay.BatchSize, "and no more is handed over")
		h.consumer.Stop()
		h.publisher = eventstest.OneInstance{Local: h.local}
		h.run(t)
		advance(time.Second)
		h.requireOrder(t, keys)
		require.Zero(t, h.countOpen(t))
	})
}

// The consumer's Stop waits for running handlers. The test uses real time, because a closing router holds locks, for which a bubble
// cannot wait.
func TestConsumerStop(t *testing.T) {
	t.Parallel()
	h, d := runWithManualPreparation(t)
	h.sell(t, sale{Key: "held", Version: 1})
	<-d.arrived
	stopped := make(chan struct{})
	go func() {
		h.consumer.Stop()
		close(stopped)
	}()
	require.Eventually(t, func() bool { return errors.Is(h.local.Publish(ledger.Name), bus.ErrNobody) },
		time.Minute, time.Millisecond)
	requireOpen(t, stopped)
	d.answer <- nil
	<-stopped
	h.requireOrder(t, 1)
	h.sell(t, sale{Key: "late", Version: 1})
	h.outbox.Stop()
	h.requireOrder(t, 1)
	require.Equal(t, 1, h.countOpen(t))
}

// A handler that outlasts Stop is logged and abandoned.
func TestHandlerThatDoesNotStop(t *testing.T) {
	t.Parallel()
	h, d := newFixture(t), newManualPreparation()
	h.stopTimeout = 100 * time.Millisecond
	h.runWithHandler(t, delivery.OnPrepared(sold, func(ctx context.Context, s sale) error { return d.prepare(context.WithoutCancel(ctx), s) }, h.post))
	h.sell(t, sale{Key: "held", Version: 1})
	<-d.arrived
	h.consumer.Stop()
	require.Len(t, h.logs.of("handlers were still running when the consumer stopped"), 1)
	d.answer <- nil
	h.outbox.Stop()
	h.requireOrder(t, 1)
}

// requireOpen requires a channel not to be closed.
func requireOpen(t *testing.T, ch <-chan struct{}) {
	t.Helper()
	select {
	case <-ch:
		require.Fail(t, "it is over")
	default:
	}
}
