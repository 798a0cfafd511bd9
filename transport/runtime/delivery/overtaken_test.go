package delivery_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// orderedFixture has a subscriber that is not Replayable, so the order of its events matters.
type orderedFixture struct {
	*fixture
	// refuses makes each event fail for good.
	refuses atomic.Bool
	// refund gets a value when the job of version 2 starts, and then gives that job its result. It is nil for a handler without a job.
	refund chan error
}

func newOrderedFixture(t *testing.T, h *fixture, withJob bool) *orderedFixture {
	t.Helper()
	o := &orderedFixture{fixture: h}
	s := contract.Subscriber{Name: ledger.Name, Topics: []contract.AnyTopic{sold}, HasJobs: withJob}
	handler := delivery.On(sold, o.handle)
	if withJob {
		o.refund = make(chan error)
		handler = delivery.OnPrepared(sold, o.prepare, o.handle)
	}
	h.subscribers = []contract.Subscriber{s, mirror}
	h.build(t)
	p := h.consumerParams()
	p.Declared, p.Subscriptions = []contract.Subscriber{s}, []delivery.Subscription{delivery.Subscribe(s, handler)}
	var err error
	h.consumer, err = delivery.NewConsumer(p)
	require.NoError(t, err)
	h.startConsumer(t)
	h.startOutbox(t)
	return o
}

func (o *orderedFixture) prepare(_ context.Context, s sale) error {
	if s.Version != 2 {
		return nil
	}
	o.refund <- nil
	return <-o.refund
}

func (o *orderedFixture) handle(ctx context.Context, s sale) error {
	if o.refuses.Load() {
		return events.Permanent(errInk)
	}
	return o.post(ctx, s)
}

// park parks version 1 of a key, and returns the event's id.
func (o *orderedFixture) park(t *testing.T, key string) string {
	t.Helper()
	o.refuses.Store(true)
	o.sell(t, sale{Key: key, Version: 1})
	advance(2 * time.Second)
	o.refuses.Store(false)
	return o.entries(t, model.Parked)[0].Event.ID
}

// retryUnseen retries as if the command had come just before the later event was sent.
func (o *orderedFixture) retryUnseen(t *testing.T, accept ...string) {
	t.Helper()
	retried, _, err := o.shop.Retry(t.Context(), model.Filter{State: model.Parked}, model.RetryRules{Accept: accept})
	require.NoError(t, err)
	require.Len(t, retried, 1)
	o.restartOutbox(t)
	_, err = o.outbox.Retry(t.Context(), model.Filter{State: model.Parked}) // begins a new round, as the command does
	require.NoError(t, err)
}

func (o *orderedFixture) restartOutbox(t *testing.T) {
	t.Helper()
	o.outbox.Stop()
	var err error
	o.outbox, err = delivery.NewOutbox(o.outboxParams())
	require.NoError(t, err)
	o.startOutbox(t)
}

func (o *orderedFixture) versions(t *testing.T, key string) (all []int64) {
	t.Helper()
	for _, e := range o.postings(t) {
		if e.Key == key {
			all = append(all, e.Version)
		}
	}
	return all
}

func TestARetryRefusesAnOvertakenEvent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newOrderedFixture(t, newFixture(t), false)
		h.park(t, "safe")
		paid := h.park(t, "order")
		h.sell(t, sale{Key: "order", Version: 2})
		advance(0) // the result is not saved yet
		refunded := h.sales(t)[2].ID

		office := delivery.NewAdmin([]*delivery.Outbox{h.outbox}, h.subscribers)
		n, err := office.Retry(t.Context(), model.Filter{State: model.Parked})
		require.Equal(t, 1, n)
		require.ErrorContains(t, err, "event "+paid+` (key "order", for till.ledger) is overtaken by event `+refunded+"; other deliveries that are due at once: 1")
		require.Contains(t, status.From(err).Details[status.DetailHint], "--accept "+paid)
		advance(time.Second)
		require.Equal(t, []int64{1}, h.versions(t, "safe"))
		require.Equal(t, []int64{2}, h.versions(t, "order"))

		_, err = h.shop.Forget(t.Context(), time.Now(), 100)
		require.NoError(t, err)
		require.Len(t, h.sales(t), 1)
		h.restartOutbox(t)
		office = delivery.NewAdmin([]*delivery.Outbox{h.outbox}, h.subscribers)
		listed, err := office.List(t.Context(), model.Filter{State: model.Parked})
		require.NoError(t, err)
		require.Regexp(t, "^overtaken; .*"+errInk.Error(), listed[0].Reason)
		_, err = office.Retry(t.Context(), model.Filter{}, refunded, mirror.Name)
		require.ErrorContains(t, err, "overtaken by event "+refunded)

		_, err = office.Retry(t.Context(), model.Filter{}, paid)
		require.NoError(t, err)
		advance(2 * time.Second)
		require.Equal(t, []int64{2, 1}, h.versions(t, "order"))
	})
}

func TestARetryRefusesWhileALaterJobRuns(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newOrderedFixture(t, newFixture(t), true)
		h.park(t, "order")
		h.sell(t, sale{Key: "order", Version: 2})
		require.NoError(t, <-h.refund)
		_, err := h.outbox.Retry(t.Context(), model.Filter{})
		require.ErrorContains(t, err, "overtaken")

		h.refund <- errInk
		advance(saveTime)
		n, err := h.outbox.Retry(t.Context(), model.Filter{})
		require.NoError(t, err)
		require.Equal(t, 2, n)
		require.NoError(t, <-h.refund)
		h.refund <- nil
		advance(time.Second)
		require.Equal(t, []int64{1, 2}, h.versions(t, "order"))
	})
}

// The relay that sends the retried event has not sent the later one, as after a restart or on another node.
func TestARetriedEventWaitsForALaterJob(t *testing.T) {
	for name, row := range map[string]struct {
		accept []string
		parked int
		want   []int64
	}{
		"overtaken": {parked: 1, want: []int64{2}},
		"accepted":  {accept: []string{"all"}, want: []int64{2, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newOrderedFixture(t, newFixture(t), true)
				h.park(t, "order")
				h.sell(t, sale{Key: "order", Version: 2})
				require.NoError(t, <-h.refund)
				h.retryUnseen(t, row.accept...)
				advance(3 * time.Second)
				require.Empty(t, h.versions(t, "order"))
				h.refund <- nil
				advance(time.Minute)
				require.Equal(t, row.want, h.versions(t, "order"))
				require.Len(t, h.entries(t, model.Parked), row.parked)
			})
		})
	}
}
