package delivery_test

import (
	"log/slog"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery"
	"holon/transport/runtime/testkit/testenv"
)

// wallClock is a fake wall clock and uptime.
type wallClock struct {
	ahead, slept atomic.Int64
	began        time.Time
}

func (w *wallClock) set(ahead time.Duration) { w.ahead.Store(int64(ahead)) }
func (w *wallClock) now() time.Time {
	return time.Now().Add(time.Duration(w.ahead.Load() + w.slept.Load()))
}

// sleep advances the wall clock and the uptime, but not the monotonic clock.
func (w *wallClock) sleep(d time.Duration) { w.slept.Add(int64(d)) }
func (w *wallClock) uptime() time.Duration {
	return (time.Since(w.began) + time.Duration(w.slept.Load())).Truncate(time.Second)
}

// newClock returns a Clock and the fake that it reads.
func newClock() (*delivery.Clock, *wallClock, *logRecorder) {
	wall, logs := &wallClock{began: time.Now()}, new(logRecorder)
	return delivery.NewClockOn(slog.New(logs), wall.now, wall.uptime), wall, logs
}

const jumped = "the clock jumped: nothing expires until it has stayed there for a while"

func TestClockThatJumpsAhead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, wall, logs := newClock()
		advance(time.Hour)
		require.True(t, time.Now().Equal(delivery.ExpiryTime(c)))
		wall.set(8 * 24 * time.Hour)
		for range 59 {
			require.True(t, time.Now().Equal(delivery.ExpiryTime(c)), "as if it had not jumped")
			advance(time.Minute)
		}
		require.Equal(t, 8*24*time.Hour, c.Jump().By)
		require.WithinDuration(t, time.Now(), c.Jump().Since, time.Hour)
		require.Len(t, logs.of(jumped), 1)
		advance(2 * time.Minute)
		require.True(t, wall.now().Equal(delivery.ExpiryTime(c)), "it seems to be meant")
		require.Zero(t, c.Jump())
		require.Len(t, logs.of("the clock has stayed there since its jump, and is trusted again"), 1)
	})
}

func TestClockThatJumpsAndReturns(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, wall, logs := newClock()
		wall.set(time.Hour)
		_ = c.Jump()
		advance(50 * time.Minute)
		wall.set(2 * time.Hour)
		_ = c.Jump()
		advance(50 * time.Minute)
		require.Equal(t, 2*time.Hour, c.Jump().By, "each jump waits its hour")
		wall.set(time.Second)
		require.Zero(t, c.Jump())
		require.Len(t, logs.of(jumped), 2)
		require.Len(t, logs.of("the clock is back at the right time"), 1)
		require.True(t, wall.now().Equal(delivery.ExpiryTime(c)), "a second is no jump")
	})
}

// A clock that is set back expires nothing early.
func TestClockThatIsSetBack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, wall, logs := newClock()
		wall.set(-time.Hour)
		require.True(t, wall.now().Equal(delivery.ExpiryTime(c)))
		require.Equal(t, -time.Hour, c.Jump().By)
		require.Len(t, logs.of(jumped), 1)
	})
}

// Many small adjustments are not a jump, however far they move the clock.
func TestClockThatIsAdjusted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, wall, logs := newClock()
		for i := range 100 {
			wall.set(time.Duration(i) * 50 * time.Second)
			advance(delivery.IdleDiskCheckInterval)
			_ = c.Jump()
		}
		require.True(t, wall.now().Equal(delivery.ExpiryTime(c)))
		require.Empty(t, logs.all)
	})
}

// After a sleep the wall clock is ahead of the monotonic clock, and is trusted.
func TestMachineThatSleeps(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, wall, logs := newClock()
		for range 10 {
			advance(90*time.Second + 300*time.Millisecond)
			wall.sleep(8*time.Hour + 700*time.Millisecond)
			require.Zero(t, c.Jump())
			require.WithinDuration(t, wall.now(), delivery.ExpiryTime(c), time.Second)
		}
		require.Empty(t, logs.all)

		wall.set(-2 * time.Hour) // the clock was set back during the sleep
		wall.sleep(time.Hour)
		require.InDelta(t, -2*time.Hour, c.Jump().By, float64(2*time.Second))
		require.Len(t, logs.of(jumped), 1)
	})
}

// The uptime is available on Linux.
func TestUptime(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("not known here")
	}
	before := delivery.Uptime()
	require.Positive(t, before)
	require.GreaterOrEqual(t, delivery.Uptime(), before)
}

// A jump that ends within an hour expires neither events nor receipts.
func TestClockJumpExpiresNothing(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		c, wall, _ := newClock()
		h.clock = c
		h.run(t)
		office := delivery.NewAdmin([]*delivery.Outbox{h.outbox}, h.subscribers)
		h.sell(t, sale{Key: "a", Version: 1})
		advance(time.Minute)
		wall.set(30 * 24 * time.Hour)
		advance(50 * time.Minute)
		require.Equal(t, 30*24*time.Hour, office.ClockJump().By)
		require.Len(t, h.sales(t), 1)
		require.Equal(t, 1, h.receipts(t))
		advance(30 * time.Minute)
		require.Empty(t, h.sales(t))
		require.Zero(t, h.receipts(t))
		require.Zero(t, office.ClockJump())
	})
}
