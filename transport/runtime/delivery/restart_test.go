package delivery_test

import (
	"context"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/bus"
	"holon/transport/runtime/delivery/consumer"
	"holon/transport/runtime/delivery/model"
)

// limitedConsumer returns a consumer for till whose subscriber limits its concurrent jobs.
func (h *fixture) limitedConsumer(t *testing.T, jobs int) *consumer.Consumer {
	t.Helper()
	p := h.consumerParams()
	p.Declared[0].Concurrency = jobs
	in, err := delivery.NewConsumer(p)
	require.NoError(t, err)
	return in
}

func TestMetricsShowTheCurrentRun(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		limits := func() map[string]float64 { return series(t, h.registry, "holon_capacity_limit") }
		first := h.limitedConsumer(t, 1)
		require.Equal(t, map[string]float64{"till.ledger jobs": 1}, limits(), "a starting node shows its limits")
		second := h.limitedConsumer(t, 2) // the first never starts
		require.NoError(t, second.Start(t.Context()))
		h.limitedConsumer(t, 3)
		first.Stop()
		require.Equal(t, map[string]float64{"till.ledger jobs": 2}, limits())
		second.Stop()
		require.Empty(t, limits())

		for range 2 {
			h.build(t)
			h.startOutbox(t)
			h.outbox.SetDraining(true)
			advance(time.Second)
			require.Equal(t, map[string]float64{"shop till.ledger": 0}, series(t, h.registry, "holon_event_backlog"))
			h.outbox.Stop()
			require.Empty(t, series(t, h.registry, "holon_event_backlog"))
			require.Empty(t, limits())
		}
	})
}

// The count must not fall after a restart, because rates are computed from its differences.
func TestTrafficCountsAcrossRuns(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		for run := range uint64(2) {
			h.run(t)
			h.sell(t, sale{Key: "a", Version: 1})
			advance(saveTime)
			require.Equal(t, run+1, delivery.NewAdmin([]*delivery.Outbox{h.outbox}, nil).Traffic()[0].Delivered)
			h.outbox.Stop()
			h.consumer.Stop()
		}
	})
}

func TestTailOfAnOldAdmin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.build(t)
		h.startOutbox(t)
		require.NoError(t, h.tillOutbox.Start(t.Context()))
		boxes := []*delivery.Outbox{h.outbox, h.tillOutbox}
		old := delivery.NewAdmin(boxes, nil)
		_, cursor, err := old.Tail(t.Context(), "", 10, 0)
		require.NoError(t, err)
		// follow waits for events during an action, which must end the wait.
		follow := func(happen func()) (found []model.Event) {
			began, done := time.Now(), make(chan error)
			go func() {
				var err error
				found, cursor, err = old.Tail(t.Context(), cursor, 10, time.Hour)
				done <- err
			}()
			synctest.Wait()
			happen()
			require.NoError(t, <-done)
			require.Less(t, time.Since(began), time.Minute)
			return found
		}

		delivery.NewAdmin(boxes, nil)
		require.Len(t, follow(func() { h.sell(t, sale{Key: "a", Version: 1}) }), 1, "a newer office takes nothing away")
		before := cursor
		require.Empty(t, follow(h.tillOutbox.Stop))
		require.Equal(t, before, cursor)
		h.till.Close(t)
		require.Len(t, follow(func() { h.sell(t, sale{Key: "a", Version: 2}) }), 1, "the other module is still followed")
		require.Contains(t, cursor, "till=0")
	})
}

// forgetfulConsumer returns a consumer for till that responds to reconcile requests.
func (h *fixture) forgetfulConsumer(t *testing.T, forget func(context.Context, []string) error) *consumer.Consumer {
	t.Helper()
	p, s := h.consumerParams(), ledger
	s.Forgets = true
	p.Declared = []contract.Subscriber{s}
	p.Subscriptions = []delivery.Subscription{delivery.Subscribe(s, delivery.On(sold, h.post), delivery.On(repaid, h.post), delivery.Forget(forget))}
	in, err := delivery.NewConsumer(p)
	require.NoError(t, err)
	return in
}

func TestConsumerWaitsForAReconcileRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var forgetting atomic.Bool
		in := h.forgetfulConsumer(t, func(ctx context.Context, _ []string) error {
			forgetting.Store(true)
			defer forgetting.Store(false)
			<-ctx.Done()
			return ctx.Err()
		})
		require.NoError(t, in.Start(t.Context()))
		go func() { _, _ = h.local.Query(t.Context(), ledger.Name, model.ReconcileRequest{Forget: []string{"a"}}) }()
		synctest.Wait()
		require.True(t, forgetting.Load())
		in.Stop()
		require.False(t, forgetting.Load(), "the module's code runs after Stop, when its store closes")
	})
}

// lateSource delivers one message when its subscription ends.
type lateSource struct {
	*bus.Local
	last *message.Message
}

func (s lateSource) Subscribe(ctx context.Context, _ string) (<-chan *message.Message, error) {
	messages := make(chan *message.Message)
	context.AfterFunc(ctx, func() {
		defer close(messages)
		<-time.After(time.Millisecond) // the router has seen by now that no handler runs
		messages <- s.last
	})
	return messages, nil
}

// A watermill Router does not wait for a message that arrives while it closes, so the consumer must.
func TestNoHandlerRunsAfterStop(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var stopped, late atomic.Bool
		h.handle = func(context.Context, sale) error {
			<-time.After(time.Second)
			late.Store(stopped.Load())
			return nil
		}
		p := h.consumerParams()
		p.Source = lateSource{Local: h.local, last: model.ToMessage(&model.Event{
			ID: "00dc6acf-ac00-7209-8a2f-6c2ac77bb7d5", Topic: sold.Name, Key: "a", Version: 1, Schema: 1, Time: time.Now(), Data: []byte("{}"),
		}, "")}
		in, err := delivery.NewConsumer(p)
		require.NoError(t, err)
		require.NoError(t, in.Start(t.Context()))
		in.Stop()
		stopped.Store(true)
		advance(time.Minute)
		require.False(t, late.Load())
	})
}

func TestNodeKeepsNoOldRun(t *testing.T) {
	t.Parallel()
	h := newFixture(t)
	var gone []func() bool
	for _, start := range []bool{true, false} {
		o, err := delivery.NewOutbox(h.outboxParams())
		require.NoError(t, err)
		state := new([64]byte) // stands for everything that the module's handlers refer to
		in := h.forgetfulConsumer(t, func(context.Context, []string) error { state[0]++; return nil })
		if start {
			require.NoError(t, in.Start(t.Context()))
			require.NoError(t, o.Start(t.Context()))
			o.Stop()
			in.Stop()
		}
		gone = append(gone, collected(o), collected(in), collected(state))
	}
	for _, isGone := range gone {
		require.Eventually(t, isGone, time.Minute, 10*time.Millisecond)
	}
	runtime.KeepAlive(h)
}

// collected returns a function that reports whether a value has been garbage collected.
func collected[T any](value *T) func() bool {
	p := weak.Make(value)
	return func() bool {
		runtime.GC()
		return p.Value() == nil
	}
}
