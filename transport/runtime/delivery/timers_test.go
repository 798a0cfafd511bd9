package delivery_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/runtime/testkit/testenv"
)

// sellLater sets a timer for a sale, at the fake wall clock's time plus a delay.
func (h *fixture) sellLater(t *testing.T, wall *wallClock, in time.Duration, key string) {
	t.Helper()
	require.NoError(t, h.shop.Update(t.Context(), func(ctx context.Context) error {
		return h.outbox.PublishAt(ctx, wall.now().Add(in), sold.Fact(sale{Key: key, Version: 1}))
	}))
}

// firedKeys returns the keys of the timers that have fired, in order.
func (h *fixture) firedKeys(t *testing.T) (keys []string) {
	t.Helper()
	for _, e := range h.sales(t) {
		keys = append(keys, e.Key)
	}
	return keys
}

// withFakeClock runs a test on a shop whose clock can be set.
func withFakeClock(t *testing.T, test func(t *testing.T, h *fixture, wall *wallClock)) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var wall *wallClock
		h.clock, wall, _ = newClock()
		h.run(t)
		test(t, h, wall)
	})
}

// A clock that jumps ahead makes no timer due at first. All become due once the clock has stayed there.
func TestTimersOfClockThatJumpsAhead(t *testing.T) {
	testenv.Deep(t)
	withFakeClock(t, func(t *testing.T, h *fixture, wall *wallClock) {
		h.sellLater(t, wall, 30*time.Minute, "soon")
		h.sellLater(t, wall, 3*time.Hour, "late")
		h.sellLater(t, wall, 48*time.Hour, "another day")
		wall.set(24 * time.Hour)
		advance(29 * time.Minute)
		require.Empty(t, h.firedKeys(t))
		advance(2 * time.Minute)
		require.Equal(t, []string{"soon"}, h.firedKeys(t), "when it would have been without the jump")
		h.sellLater(t, wall, 0, "at once")
		advance(time.Second)
		require.Equal(t, []string{"soon", "at once"}, h.firedKeys(t))
		advance(31 * time.Minute)
		require.Equal(t, []string{"soon", "at once", "late"}, h.firedKeys(t), "the clock is trusted after an hour")
		advance(22 * time.Hour)
		require.Len(t, h.firedKeys(t), 3)
		advance(2 * time.Hour)
		require.Equal(t, []string{"soon", "at once", "late", "another day"}, h.firedKeys(t))
	})
}

// If the clock jumps and returns, timers fire as if nothing had happened.
func TestTimersOfClockThatJumpsAndReturns(t *testing.T) {
	testenv.Slow(t)
	withFakeClock(t, func(t *testing.T, h *fixture, wall *wallClock) {
		h.sellLater(t, wall, 2*time.Hour, "due")
		wall.set(24 * time.Hour)
		advance(50 * time.Minute)
		wall.set(0)
		advance(69 * time.Minute)
		require.Empty(t, h.firedKeys(t))
		advance(2 * time.Minute)
		require.Equal(t, []string{"due"}, h.firedKeys(t))
	})
}

// After the clock is set back, timers fire when it reaches their time, and those that have fired do not fire again.
func TestTimersOfClockThatIsSetBack(t *testing.T) {
	withFakeClock(t, func(t *testing.T, h *fixture, wall *wallClock) {
		h.sellLater(t, wall, 10*time.Minute, "first")
		h.sellLater(t, wall, 20*time.Minute, "second")
		advance(11 * time.Minute)
		require.Equal(t, []string{"first"}, h.firedKeys(t))
		wall.set(-time.Hour)
		advance(68 * time.Minute)
		require.Equal(t, []string{"first"}, h.firedKeys(t))
		h.sellLater(t, wall, time.Second, "new")
		advance(2 * time.Minute)
		require.Equal(t, []string{"first", "new", "second"}, h.firedKeys(t))
	})
}

// A timer that is set to the current time fires at once, even while the clock is not trusted.
func TestTimerForNowWhileClockIsNotTrusted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		var wall *wallClock
		h.clock, wall, _ = newClock()
		h.build(t)
		office := delivery.NewAdmin([]*delivery.Outbox{h.outbox}, h.subscribers)
		h.startConsumer(t)
		h.startOutbox(t)
		h.sellLater(t, wall, 30*24*time.Hour, "due")
		wall.set(24 * time.Hour)
		advance(time.Minute)
		require.NoError(t, office.MoveTimer(t.Context(), "shop.sold", "due", wall.now()))
		advance(time.Second)
		require.Equal(t, []string{"due"}, h.firedKeys(t))
	})
}
