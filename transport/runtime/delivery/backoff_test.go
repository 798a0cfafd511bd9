package delivery_test

import (
	"context"
	"errors"
	"slices"
	"strings"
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
	"holon/transport/status"
)

var errDiskFull = status.New(status.StorageFull, "", "no room")

// recordBatchSizes records how many messages each Publish has.
func (h *fixture) recordBatchSizes() func() []int {
	var mu sync.Mutex
	var all []int
	next := h.publisher
	h.publisher = publisherFunc(func(topic string, messages ...*message.Message) error {
		mu.Lock()
		all = append(all, len(messages))
		mu.Unlock()
		return next.Publish(topic, messages...)
	})
	return func() []int {
		mu.Lock()
		defer mu.Unlock()
		out := all
		all = nil
		return out
	}
}

// The relay backs off while the subscriber's disk is full. It sends a probe from time to time, and all other events follow as soon as
// one is accepted.
func TestRelayBacksOff(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var full atomic.Bool
		full.Store(true)
		h.handle = func(ctx context.Context, s sale) error {
			if full.Load() {
				return errDiskFull
			}
			return h.post(ctx, s)
		}
		widths := h.recordBatchSizes()
		h.build(t)
		office := delivery.NewAdmin([]*delivery.Outbox{h.outbox}, h.subscribers)
		keys := (relay.MaxSends + 1) * relay.BatchSize
		if testenv.Race {
			keys = 2 * relay.BatchSize
		}
		h.sellEach(t, keys, 1, 1)
		began := time.Now()
		h.startConsumer(t)
		h.startOutbox(t)
		advance(100 * time.Millisecond)
		require.LessOrEqual(t, len(widths()), relay.MaxSends)
		advance(10 * time.Minute)
		asked := widths()
		require.Greater(t, len(asked), 50)
		require.Less(t, len(asked), 90, "ten seconds apart, in the end")
		require.Equal(t, []int{1, 1, 1, relay.BatchSize}, asked[:4], "more than one when it gets long")
		require.LessOrEqual(t, slices.Max(asked), relay.BatchSize)
		state := office.RelayStates()[0]
		require.Equal(t, []string{"shop", "till.ledger"}, []string{state.Module, state.Subscriber})
		require.True(t, state.IsPaused)
		require.Equal(t, "storage_full: no room", state.Reason)
		require.WithinDuration(t, began, state.Since, time.Second)
		require.WithinDuration(t, time.Now(), state.Until, 12*time.Second)
		require.Equal(t, map[string]float64{"shop till.ledger": 1}, series(t, h.registry, "holon_event_line_resting"))
		told := len(h.logs.of("a subscriber accepts no events, so they wait"))
		require.Greater(t, told, 5, "a line a minute")
		require.LessOrEqual(t, told, 11)
		for _, e := range h.entries(t, model.Waiting) {
			require.Zero(t, e.Attempts)
		}

		full.Store(false)
		advance(12*time.Second + saveTime)
		h.requireOrder(t, keys)
		require.Equal(t, relay.BatchSize, widths()[0])
		require.Equal(t, relay.RelayState{Module: "shop", Subscriber: "till.ledger"}, office.RelayStates()[0])
		require.Equal(t, map[string]float64{"shop till.ledger": 0}, series(t, h.registry, "holon_event_line_resting"))
		require.Len(t, h.logs.of("a subscriber accepts events again"), 1)
	})
}

// An Unavailable error among successes postpones only its own event.
func TestUnavailablePostponesOnlyItsEvent(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.handle = func(ctx context.Context, s sale) error {
			if s.Key == "key-7" {
				return errDiskFull
			}
			return h.post(ctx, s)
		}
		h.build(t)
		h.sellEach(t, 20, 1, 3)
		h.startConsumer(t)
		h.startOutbox(t)
		advance(saveTime)
		h.requireOrder(t, 3*19)
		require.False(t, h.outbox.RelayStates()[0].IsPaused)
	})
}

// An event that others have overtaken backs off alone, however often it is the only one sent.
func TestOvertakenEventBacksOffAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.handle = func(ctx context.Context, s sale) error {
			if s.Key == "stuck" {
				return errDiskFull
			}
			return h.post(ctx, s)
		}
		h.run(t)
		h.sell(t, sale{Key: "stuck", Version: 1})
		advance(time.Minute)
		require.True(t, h.outbox.RelayStates()[0].IsPaused)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(12*time.Second + saveTime)
		h.requireOrder(t, 1)
		for v := int64(2); v < 20; v++ {
			advance(10 * time.Second)
			h.sell(t, sale{Key: "a", Version: v})
			advance(saveTime)
			h.requireOrder(t, int(v))
			require.False(t, h.outbox.RelayStates()[0].IsPaused)
		}
		require.Len(t, h.entries(t, model.Waiting), 1)
	})
}

// smallDisk is a fake disk with space for the first few keys that arrive.
type smallDisk struct {
	mu    sync.Mutex
	has   map[string]bool
	free  int
	tries int
}

func (r *smallDisk) more(n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.free = n
}

func (r *smallDisk) tried() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tries
}

func (r *smallDisk) handle(next func(context.Context, sale) error) func(context.Context, sale) error {
	r.has = make(map[string]bool)
	return func(ctx context.Context, s sale) error {
		r.mu.Lock()
		r.tries++
		if !r.has[s.Key] && r.free > 0 {
			r.free--
			r.has[s.Key] = true
		}
		has := r.has[s.Key]
		r.mu.Unlock()
		if !has {
			return errDiskFull
		}
		return next(ctx, s)
	}
}

// Space for only a few events does not reset the backoff to short pauses.
func TestFewSuccessesKeepTheBackoff(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var r smallDisk
		h.handle = r.handle(h.post)
		widths := h.recordBatchSizes()
		h.build(t)
		h.sellEach(t, 4*relay.BatchSize, 1, 1)
		h.startConsumer(t)
		h.startOutbox(t)
		advance(time.Minute)
		_ = widths()
		r.more(1)
		advance(12 * time.Second)
		h.requireOrder(t, 1)
		require.LessOrEqual(t, len(widths()), 1+relay.MaxSends+1, "one was taken, the others were not, and the line rests as long as before")
		require.True(t, h.outbox.RelayStates()[0].IsPaused)
	})
}

// The messages of a faulty publisher count as not delivered, and the fault is logged.
func TestFaultyPublisher(t *testing.T) {
	for name, row := range map[string]struct {
		fault func(n int) error
		want  string
	}{
		"panics": {func(int) error { panic("no route") }, "the publisher is faulty: panic: no route"},
		"too few results": {
			func(n int) error { return &model.PartialError{Errs: make([]error, n-1)} }, "the publisher is faulty: 1 results for 2 messages",
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				var sane atomic.Bool
				h.publisher = publisherFunc(func(topic string, messages ...*message.Message) error {
					if !sane.Load() {
						return row.fault(len(messages))
					}
					return h.local.Publish(topic, messages...)
				})
				h.build(t)
				h.sellEach(t, 2, 1, 1)
				h.startConsumer(t)
				h.startOutbox(t)
				advance(30 * time.Second)
				require.Equal(t, row.want, h.outbox.RelayStates()[0].Reason)
				require.Len(t, h.logs.of("the publisher panicked or returned the wrong number of results"), 1)
				require.Len(t, h.entries(t, model.Waiting), 2)
				sane.Store(true)
				advance(13 * time.Second)
				h.requireOrder(t, 2)
				require.Len(t, h.logs.of("the publisher works again"), 1)
			})
		})
	}
}

// The reason of a backoff is one short line.
func TestReasonOfABackoff(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.publisher = publisherFunc(func(string, ...*message.Message) error {
			return errors.New(strings.Repeat("x", 300) + "\nand more")
		})
		h.run(t)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(time.Second)
		require.Equal(t, strings.Repeat("x", relay.MaxPauseReasonLength), h.outbox.RelayStates()[0].Reason)
		_, err := h.outbox.Drop(t.Context(), model.Filter{})
		require.NoError(t, err)
		advance(15 * time.Second)
		require.False(t, h.outbox.RelayStates()[0].IsPaused, "nothing waits")
	})
}
