package events_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/transport/events"
)

// later sets a timer for a sale, at the fake wall clock's time plus a delay.
func (h *house) later(t *testing.T, wall *wallClock, in time.Duration, key string) {
	t.Helper()
	require.NoError(t, h.shop.Update(t.Context(), func(ctx context.Context) error {
		return h.box.PublishAt(ctx, wall.now().Add(in), sold.Fact(sale{Key: key, Version: 1}))
	}))
}

// gone returns the keys of the timers that have fired, in order.
func (h *house) gone(t *testing.T) (keys []string) {
	t.Helper()
	for _, e := range h.sales(t) {
		keys = append(keys, e.Key)
	}
	return keys
}

// timed runs a test on a shop whose clock can be set.
func timed(t *testing.T, test func(t *testing.T, h *house, wall *wallClock)) {
	t.Helper()
	bubble(t, func(t *testing.T) {
		h := newHouse(t)
		var wall *wallClock
		h.clock, wall, _ = newClock()
		h.run(t)
		test(t, h, wall)
	})
}

// A clock that jumps ahead makes no timer due at first. All become due once the clock has stayed there.
func TestTimersOfClockThatJumpsAhead(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t) // two days pass, a second at a time
	timed(t, func(t *testing.T, h *house, wall *wallClock) {
		h.later(t, wall, 30*time.Minute, "soon")
		h.later(t, wall, 3*time.Hour, "late")
		h.later(t, wall, 48*time.Hour, "another day")
		wall.set(24 * time.Hour)
		pass(29 * time.Minute)
		require.Empty(t, h.gone(t))
		pass(2 * time.Minute)
		require.Equal(t, []string{"soon"}, h.gone(t), "when it would have been without the jump")
		h.later(t, wall, 0, "at once")
		pass(time.Second)
		require.Equal(t, []string{"soon", "at once"}, h.gone(t))
		pass(31 * time.Minute)
		require.Equal(t, []string{"soon", "at once", "late"}, h.gone(t), "the clock is trusted after an hour")
		pass(22 * time.Hour)
		require.Len(t, h.gone(t), 3)
		pass(2 * time.Hour)
		require.Equal(t, []string{"soon", "at once", "late", "another day"}, h.gone(t))
	})
}

// If the clock jumps and returns, timers fire as if nothing had happened.
func TestTimersOfClockThatJumpsAndReturns(t *testing.T) {
	testenv.SkipIfShort(t)
	timed(t, func(t *testing.T, h *house, wall *wallClock) {
		h.later(t, wall, 2*time.Hour, "due")
		wall.set(24 * time.Hour)
		pass(50 * time.Minute)
		wall.set(0)
		pass(69 * time.Minute)
		require.Empty(t, h.gone(t))
		pass(2 * time.Minute)
		require.Equal(t, []string{"due"}, h.gone(t))
	})
}

// After the clock is set back, timers fire when it reaches their time, and those that have fired do not fire again.
func TestTimersOfClockThatIsSetBack(t *testing.T) {
	timed(t, func(t *testing.T, h *house, wall *wallClock) {
		h.later(t, wall, 10*time.Minute, "first")
		h.later(t, wall, 20*time.Minute, "second")
		pass(11 * time.Minute)
		require.Equal(t, []string{"first"}, h.gone(t))
		wall.set(-time.Hour)
		pass(68 * time.Minute)
		require.Equal(t, []string{"first"}, h.gone(t))
		h.later(t, wall, time.Second, "new")
		pass(2 * time.Minute)
		require.Equal(t, []string{"first", "new", "second"}, h.gone(t))
	})
}

// A timer that is set to the current time fires at once, even while the clock is not trusted.
func TestTimerByHandWhileClockIsNotTrusted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newHouse(t)
		var wall *wallClock
		h.clock, wall, _ = newClock()
		h.build(t)
		office := events.NewAdmin([]*events.Outbox{h.box}, h.subscribers)
		h.subscribe(t)
		h.relay(t)
		h.later(t, wall, 30*24*time.Hour, "due")
		wall.set(24 * time.Hour)
		pass(time.Minute)
		require.NoError(t, office.MoveTimer(t.Context(), "shop.sold", "due", wall.now()))
		pass(time.Second)
		require.Equal(t, []string{"due"}, h.gone(t))
	})
}
