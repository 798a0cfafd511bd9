package delivery_test

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/relay"
	"holon/transport/runtime/testkit/testenv"
)

// requireOrder requires n postings, those of each key in the order of their versions.
func (h *fixture) requireOrder(t *testing.T, n int) {
	t.Helper()
	postings := h.postings(t)
	require.Len(t, postings, n)
	last := make(map[string]int64)
	for _, p := range postings {
		require.Greater(t, p.Version, last[p.Key], "%s is out of order", p.Key)
		last[p.Key] = p.Version
	}
}

// sellEach publishes the versions from first to last of every key, with one transaction for each version.
func (h *fixture) sellEach(t *testing.T, keys int, first, last int64) {
	t.Helper()
	for v := first; v <= last; v++ {
		var sales []sale
		for k := range keys {
			sales = append(sales, sale{Key: fmt.Sprint("key-", k), Version: v})
		}
		h.sell(t, sales...)
	}
}

// The relay reads deliveries from the log that did not fit into its queue.
func TestMoreThanFitInMemory(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.build(t)
		delivery.SetQueueLimit(h.outbox, 8)
		h.sellEach(t, 5, 1, 10)
		h.startConsumer(t)
		h.startOutbox(t)
		h.sellEach(t, 5, 11, 30)
		advance(saveTime)
		h.requireOrder(t, 150)
	})
}

// More deliveries wait than the relay reads at once, some of them for other subscribers.
func TestMoreThanOneRead(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.build(t)
		h.sellEach(t, 100, 1, relay.ReadBatchSize/100+2)
		h.shop.exec(t, `INSERT INTO deliveries SELECT id + 10000, event, 'some.other', key, replay, 0, 0, 0, '' FROM deliveries`)
		h.sellEach(t, 100, relay.ReadBatchSize/100+3, relay.ReadBatchSize/100+4)
		h.startConsumer(t)
		h.startOutbox(t)
		advance(saveTime)
		h.requireOrder(t, 100*(relay.ReadBatchSize/100+4))
	})
}

// Many goroutines publish while the relay keeps reading the log.
func TestCommitsRaceWithReads(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.build(t)
		delivery.SetQueueLimit(h.outbox, 4)
		h.startConsumer(t)
		h.startOutbox(t)
		var sellers sync.WaitGroup
		for seller := range 8 {
			sellers.Go(func() {
				for v := int64(1); v <= 20; v++ {
					if err := h.publish(t.Context(), sold, sale{Key: fmt.Sprint("key-", seller), Version: v}); err != nil {
						t.Error(err)
					}
				}
			})
		}
		sellers.Wait()
		advance(saveTime)
		h.requireOrder(t, 160)
	})
}

// A commit happens exactly between a read of the log and the use of its result.
func TestCommitBetweenReadAndUse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		log := &faultyLog{eventLog: h.shop}
		h.log = log
		h.build(t)
		h.sell(t, sale{Key: "a", Version: 1})
		version := int64(1)
		log.fail(&log.opened, func() error {
			if version < 5 {
				version++
				return h.publish(t.Context(), sold, sale{Key: "a", Version: version})
			}
			return nil
		})
		h.startConsumer(t)
		h.startOutbox(t)
		advance(saveTime)
		h.requireOrder(t, 5)
	})
}

// A delivery that an operator drops just after the relay has read it is not sent.
func TestDropBetweenReadAndUse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		log := &faultyLog{eventLog: h.shop}
		h.log = log
		h.build(t)
		h.sell(t, sale{Key: "a", Version: 1}, sale{Key: "b", Version: 1}, sale{Key: "b", Version: 2})
		log.fail(&log.opened, func() error {
			log.fail(&log.opened, nil)
			n, err := h.outbox.Drop(t.Context(), model.Filter{ID: h.sales(t)[1].ID})
			require.NoError(t, err)
			require.Equal(t, 1, n)
			return nil
		})
		h.startConsumer(t)
		h.startOutbox(t)
		advance(saveTime)
		h.requireOrder(t, 2)
		for _, p := range h.postings(t) { // different keys have no order
			require.Equal(t, map[string]int64{"a": 1, "b": 2}[p.Key], p.Version)
		}
	})
}

// The periodic recheck finds deliveries of which the relay was not notified.
func TestRecheckFindsUnnotifiedDeliveries(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.run(t)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		other, err := delivery.NewOutbox(h.outboxParams())
		require.NoError(t, err)
		h.outbox, other = other, h.outbox
		h.sell(t, sale{Key: "a", Version: 2})
		advance(relay.RecheckInterval - 2*saveTime)
		h.requireOrder(t, 1)
		advance(2 * saveTime)
		h.requireOrder(t, 2)
		other.Stop()
	})
}

func TestLogThatCannotBeRead(t *testing.T) {
	for name, which := range map[string]func(*faultyLog) *func() error{
		"deliveries": func(f *faultyLog) *func() error { return &f.open },
		"events":     func(f *faultyLog) *func() error { return &f.load },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				log := &faultyLog{eventLog: h.shop}
				h.log = log
				h.build(t)
				h.sell(t, sale{Key: "a", Version: 1})
				var failures atomic.Int64
				log.fail(which(log), func() error {
					if failures.Add(1) <= 3 {
						return errors.New("a bad sector")
					}
					return nil
				})
				h.startConsumer(t)
				h.startOutbox(t)
				advance(saveTime)
				state := h.outbox.RelayStates()[0]
				require.True(t, state.IsPaused)
				require.Equal(t, "could not read "+name+": a bad sector", state.Reason)
				advance(3 * time.Second)
				h.requireOrder(t, 1)
				require.False(t, h.outbox.RelayStates()[0].IsPaused)
				require.Len(t, h.logs.of("could not read "+name), 1, "told when it begins")
				require.Len(t, h.logs.of(name+" can be read again"), 1, "and when it is over")
				require.Empty(t, h.entries(t, model.Retrying), "nobody has refused it")
			})
		})
	}
}

// A delivery whose event is missing is parked, where an operator sees it. The others are sent.
func TestEventThatIsGone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.build(t)
		h.sellEach(t, 4, 1, 2)
		h.shop.exec(t, `DELETE FROM events WHERE key IN ('key-1', 'key-2') AND version = 1`)
		h.build(t)
		h.startConsumer(t)
		h.startOutbox(t)
		advance(saveTime)
		h.requireOrder(t, 6)
		parked := h.entries(t, model.Parked)
		require.Len(t, parked, 2)
		for _, e := range parked {
			require.Equal(t, "the event is no longer in the log", e.Reason)
		}
		h.shop.exec(t, `DELETE FROM events`)
		n, err := h.outbox.Retry(t.Context(), model.Filter{State: model.Parked})
		require.NoError(t, err)
		require.Equal(t, 2, n)
		advance(saveTime)
		require.Len(t, h.entries(t, model.Parked), 2)
	})
}

// The backoff for an unreachable subscriber grows up to ten seconds, and Admin.Wake ends it. After a period of successes it starts
// short again.
func TestUnreachableSubscriber(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var away atomic.Bool
		var tries []time.Time
		away.Store(true)
		h.publisher = publisherFunc(func(topic string, messages ...*message.Message) error {
			if away.Load() {
				tries = append(tries, time.Now())
				return errors.New("connection refused")
			}
			return h.local.Publish(topic, messages...)
		})
		h.run(t)
		rests := func(version int64) {
			t.Helper()
			h.sell(t, sale{Key: "a", Version: version})
			advance(2 * time.Minute)
			rest := 250 * time.Millisecond
			for i := range tries[1:] {
				requireAbout(t, rest, tries[i+1].Sub(tries[i]))
				rest = min(2*rest, 10*time.Second)
			}
			require.Equal(t, 10*time.Second, rest)
		}
		rests(1)
		require.Zero(t, h.entries(t, model.Waiting)[0].Attempts)
		away.Store(false)
		advance(13 * time.Second)
		h.requireOrder(t, 1)
		advance(13 * time.Second)
		away.Store(true)
		tries = nil
		rests(2)
		away.Store(false)
		advance(13 * time.Second)
		h.requireOrder(t, 2)
	})
}

// A lost response counts no attempt. The event is sent again, and its key waits for it.
func TestLostResponseCountsNoAttempt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		lost := 5 // more often than there are retries
		h.publisher = publisherFunc(func(topic string, messages ...*message.Message) error {
			if err := h.local.Publish(topic, messages...); err != nil || lost == 0 {
				return err
			}
			lost--
			errs := make([]error, len(messages))
			errs[0] = errors.New("connection lost")
			return &model.PartialError{Errs: errs}
		})
		h.run(t)
		h.sell(t, sale{Key: "a", Version: 1}, sale{Key: "a", Version: 2})
		advance(saveTime)
		require.Len(t, h.entries(t, model.Waiting), 2)
		require.Len(t, h.postings(t), 1)
		advance(time.Minute)
		h.requireOrder(t, 2)
		require.Zero(t, h.countOpen(t))
	})
}
