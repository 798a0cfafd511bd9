package eventlog_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
)

// TestClockThatWasAhead sets the clock a year ahead for a moment. Later events and receipts must still expire on time, and the events
// of that moment expire with them.
func TestClockThatWasAhead(t *testing.T) {
	t.Parallel()
	const day, keep = 24 * time.Hour, 7 * 24 * time.Hour
	m := openModule(t, t.TempDir())
	start := time.Now()
	now := start
	eventlog.SetClock(m.Log, func() time.Time { return now })
	announce := func(n int) {
		t.Helper()
		for range n {
			e := order(created, n)
			e.Time = now
			m.publish(t, t.Context(), e)
			_, err := m.HandleOne(t.Context(), model.Receipt{Subscriber: mailer, Event: e.ID}, func(context.Context) error { return nil })
			require.NoError(t, err)
		}
	}
	forget := func(limit, want, receipts int) {
		t.Helper()
		n, err := m.Forget(t.Context(), now.Add(-keep), limit)
		require.NoError(t, err)
		require.Equal(t, want, n, "events")
		n, err = m.ForgetReceipts(t.Context(), now.Add(-keep), limit)
		require.NoError(t, err)
		require.Equal(t, receipts, n, "receipts")
	}
	announce(2)
	now = start.Add(365 * day)
	announce(3)
	now = start.Add(time.Minute)
	announce(4)
	forget(100, 0, 0)
	now = start.Add(3 * day)
	announce(5)
	forget(100, 0, 0)
	now = start.Add(keep + time.Hour)
	forget(1, 1, 1)
	forget(100, 8, 5) // the receipts of the moment itself stay
	forget(100, 0, 0)
	now = start.Add(keep + 4*day)
	forget(100, 5, 5)
	now = start.Add(365*day + keep + time.Hour)
	forget(100, 0, 3)
}
