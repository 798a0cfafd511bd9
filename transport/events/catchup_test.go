package events_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// upgrade has shop publish with a release that does not know till, while till already listens, and then with one that does. It returns
// when the later release has begun to publish and is about to deliver.
func (h *house) upgrade(t *testing.T) {
	t.Helper()
	h.subscribers = []contract.Subscriber{mirror}
	h.build(t)
	h.sell(t, sale{Key: "a", Version: 1}) // till does not listen yet
	pass(time.Hour)
	h.subscribe(t)
	pass(time.Minute)
	require.NoError(t, h.box.Start(t.Context()))
	h.sell(t, sale{Key: "a", Version: 2}, sale{Key: "b", Version: 1})
	pass(time.Minute)
	h.box.Stop()

	h.subscribers = append(h.subscribers, ledger)
	var err error
	h.box, err = events.NewOutbox(h.outboxParams())
	require.NoError(t, err)
	h.sell(t, sale{Key: "a", Version: 3})
}

// requireCaughtUp requires till to have the sales of upgrade, in the order of each key.
func (h *house) requireCaughtUp(t *testing.T) {
	t.Helper()
	got := map[string][]int64{}
	for _, e := range h.postings(t) {
		got[e.Key] = append(got[e.Key], e.Version)
	}
	require.Equal(t, []int64{2, 3}, got["a"])
	require.Equal(t, []int64{1}, got["b"])
	require.Empty(t, h.entries(t, events.Waiting))
}

func TestNewSubscriberHearsWhatAnOlderReleaseAnnounced(t *testing.T) {
	testenv.SkipIfShort(t)
	bubble(t, func(t *testing.T) {
		h := newHouse(t)
		h.upgrade(t)
		h.relay(t)
		pass(time.Minute)
		h.requireCaughtUp(t)

		h.box.Stop()
		var err error
		h.box, err = events.NewOutbox(h.outboxParams())
		require.NoError(t, err)
		h.relay(t)
		pass(time.Minute)
		h.requireCaughtUp(t) // nothing is delivered twice
	})
}

// The catch-up also works over a network that is down at first, and no new event overtakes a missed one.
func TestNewSubscriberElsewhere(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newHouse(t)
		r := h.apart()
		h.upgrade(t)
		r.set(status.New(status.Unavailable, "", "no node"), false)
		h.relay(t)
		pass(time.Minute)
		require.Empty(t, h.postings(t))
		asked := len(r.carried())
		require.Less(t, asked, 20)
		for range 30 {
			h.sell(t, sale{Key: "c", Version: 1})
			pass(time.Millisecond)
		}
		require.Less(t, len(r.carried()), asked+3, "what is announced has nobody asked again and again")
		require.Contains(t, h.box.RelayStates()[0].Reason, "not known since when till.ledger listens")
		r.set(nil, false)
		pass(time.Minute)
		h.requireCaughtUp(t)
		require.Len(t, h.postings(t), 33)
	})
}

// Shop is downgraded to a release that does not know till while till is stopped, and then upgraded again. The events from in between
// are ordered correctly among the waiting ones.
func TestBackAndForth(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newHouse(t)
		h.build(t)
		require.NoError(t, h.in.Start(t.Context()))
		h.in.Stop()
		with := func(version int64, subscribers ...contract.Subscriber) {
			h.subscribers = subscribers
			var err error
			h.box, err = events.NewOutbox(h.outboxParams())
			require.NoError(t, err)
			require.NoError(t, h.box.Start(t.Context()))
			h.sell(t, sale{Key: "a", Version: version})
			pass(time.Minute)
		}
		with(1, mirror, ledger)
		h.box.Stop()
		with(2, mirror)
		h.box.Stop()
		with(3, mirror, ledger)
		defer h.box.Stop()
		var err error
		h.in, err = events.NewConsumer(h.intakeParams())
		require.NoError(t, err)
		h.subscribe(t)
		pass(time.Minute)
		var got []int64
		for _, e := range h.postings(t) {
			got = append(got, e.Version)
		}
		require.Equal(t, []int64{1, 2, 3}, got)
	})
}
