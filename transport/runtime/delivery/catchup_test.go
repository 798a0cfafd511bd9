package delivery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// upgrade has shop publish with a release that does not know till, while till already listens, and then with one that does. It returns
// when the later release has begun to publish and is about to deliver.
func (h *fixture) upgrade(t *testing.T) {
	t.Helper()
	h.subscribers = []contract.Subscriber{mirror}
	h.build(t)
	h.sell(t, sale{Key: "a", Version: 1}) // till does not listen yet
	advance(time.Hour)
	h.startConsumer(t)
	advance(time.Minute)
	require.NoError(t, h.outbox.Start(t.Context()))
	h.sell(t, sale{Key: "a", Version: 2}, sale{Key: "b", Version: 1})
	advance(time.Minute)
	h.outbox.Stop()

	h.subscribers = append(h.subscribers, ledger)
	var err error
	h.outbox, err = delivery.NewOutbox(h.outboxParams())
	require.NoError(t, err)
	h.sell(t, sale{Key: "a", Version: 3})
}

// requireCaughtUp requires till to have the sales of upgrade, in the order of each key.
func (h *fixture) requireCaughtUp(t *testing.T) {
	t.Helper()
	got := map[string][]int64{}
	for _, e := range h.postings(t) {
		got[e.Key] = append(got[e.Key], e.Version)
	}
	require.Equal(t, []int64{2, 3}, got["a"])
	require.Equal(t, []int64{1}, got["b"])
	require.Empty(t, h.entries(t, model.Waiting))
}

func TestNewSubscriberCatchesUp(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.upgrade(t)
		h.startOutbox(t)
		advance(time.Minute)
		h.requireCaughtUp(t)

		h.outbox.Stop()
		var err error
		h.outbox, err = delivery.NewOutbox(h.outboxParams())
		require.NoError(t, err)
		h.startOutbox(t)
		advance(time.Minute)
		h.requireCaughtUp(t) // nothing is delivered twice
	})
}

// The catch-up also works over a network that is down at first, and no new event overtakes a missed one.
func TestNewSubscriberOnAnotherNodeCatchesUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		r := h.onTwoNodes()
		h.upgrade(t)
		r.set(status.New(status.Unavailable, "", "no node"), false)
		h.startOutbox(t)
		advance(time.Minute)
		require.Empty(t, h.postings(t))
		asked := len(r.batchSizes())
		require.Less(t, asked, 20)
		for range 30 {
			h.sell(t, sale{Key: "c", Version: 1})
			advance(time.Millisecond)
		}
		require.Less(t, len(r.batchSizes()), asked+3, "what is announced has nobody asked again and again")
		require.Contains(t, h.outbox.RelayStates()[0].Reason, "could not find out since when till.ledger listens")
		r.set(nil, false)
		advance(time.Minute)
		h.requireCaughtUp(t)
		require.Len(t, h.postings(t), 33)
	})
}

// Shop is downgraded to a release that does not know till while till is stopped, and then upgraded again. The events from in between
// are ordered correctly among the waiting ones.
func TestCatchUpAfterDowngradeAndUpgrade(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.build(t)
		require.NoError(t, h.consumer.Start(t.Context()))
		h.consumer.Stop()
		with := func(version int64, subscribers ...contract.Subscriber) {
			h.subscribers = subscribers
			var err error
			h.outbox, err = delivery.NewOutbox(h.outboxParams())
			require.NoError(t, err)
			require.NoError(t, h.outbox.Start(t.Context()))
			h.sell(t, sale{Key: "a", Version: version})
			advance(time.Minute)
		}
		with(1, mirror, ledger)
		h.outbox.Stop()
		with(2, mirror)
		h.outbox.Stop()
		with(3, mirror, ledger)
		defer h.outbox.Stop()
		var err error
		h.consumer, err = delivery.NewConsumer(h.consumerParams())
		require.NoError(t, err)
		h.startConsumer(t)
		advance(time.Minute)
		var got []int64
		for _, e := range h.postings(t) {
			got = append(got, e.Version)
		}
		require.Equal(t, []int64{1, 2, 3}, got)
	})
}
