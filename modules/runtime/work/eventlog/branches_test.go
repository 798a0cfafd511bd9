package eventlog_test

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// history runs the modules order and billing on SQLite repeatedly. The clock of order's log advances ten minutes between runs, so that
// the overlap cannot rescue a comparison that begins at the wrong event.
type history struct {
	t   *testing.T
	now time.Time
}

func newHistory(t *testing.T) *history {
	t.Helper()
	t.Parallel()
	return &history{t: t, now: time.Now().Add(-12 * time.Hour)}
}

// open opens the two stores, and starts billing.
func (h *history) open(order, billing string) *modulePair {
	h.t.Helper()
	h.now = h.now.Add(10 * time.Minute)
	f, now := openStores(h.t, order, billing), h.now
	eventlog.SetClock(f.order.Log, func() time.Time { return now })
	f.startConsumer(h.t)
	return f
}

// run starts both modules, changes some parts, and requires that billing agrees with order. Billing's checkpoint is at its end afterwards.
func (h *history) run(order, billing string, version int64, keys ...string) {
	h.t.Helper()
	f := h.open(order, billing)
	f.startOutbox(h.t, f.publisher())
	// The relay compares before it delivers, so the comparison is over once this change has arrived.
	f.change(h.t, version, keys...)
	reply, err := f.local.Query(h.t.Context(), bills.Name, model.ReconcileRequest{})
	require.NoError(h.t, err)
	_, err = f.local.Query(h.t.Context(), bills.Name, model.ReconcileRequest{Compared: reply.Run})
	require.NoError(h.t, err)
	f.close(h.t)
}

// backup returns a copy of a stopped module's folder.
func (h *history) backup(dir string) string {
	h.t.Helper()
	copied := h.t.TempDir()
	require.NoError(h.t, os.CopyFS(copied, os.DirFS(dir)))
	return copied
}

// TestSecondRestore restores order to an earlier state, and then to the data that it had before that restore.
func TestSecondRestore(t *testing.T) {
	h := newHistory(t)
	order, billing := t.TempDir(), t.TempDir()
	h.run(order, billing, 1, "a", "b")
	early := h.backup(order)
	h.run(order, billing, 2, "b", "c")
	h.run(early, billing, 3, "a", "d")
	h.run(order, billing, 1, "e")
}

// TestRestoresOfBothSides starts every pair of an order and a billing from three branches of their history.
func TestRestoresOfBothSides(t *testing.T) {
	testenv.Slow(t)
	h := newHistory(t)
	order, billing := t.TempDir(), t.TempDir()
	h.run(order, billing, 1, "a", "b")
	orders, billings := []string{order}, []string{billing}
	for _, key := range []string{"a", "b"} {
		order, billing := h.backup(order), h.backup(billing)
		h.run(order, billing, 2, key, "first after "+key)
		h.run(order, billing, 3, key, "second after "+key)
		orders, billings = append(orders, order), append(billings, billing)
	}
	for _, order := range orders {
		for _, billing := range billings {
			h.run(h.backup(order), h.backup(billing), 1, "new")
		}
	}
}

// TestBranchesAtTheSameTime has billing handle an event of a second order module, with an id between two ids of one run of the first.
func TestBranchesAtTheSameTime(t *testing.T) {
	testenv.Slow(t)
	h := newHistory(t)
	order, billing := t.TempDir(), t.TempDir()
	h.run(order, billing, 1, "a")
	f, between := h.open(order, h.backup(billing)), h.now
	f.startOutbox(t, publishOnly{f.local})
	f.change(t, 1, "before")
	f.box.Stop() // to set the clock; the file stays open, so the log records no gap here
	eventlog.SetClock(f.order.Log, func() time.Time { return between.Add(time.Hour) })
	f.startOutbox(t, publishOnly{f.local})
	f.change(t, 1, "after")
	f.close(t)

	h.run(t.TempDir(), billing, 1, "of the empty store")
	h.run(order, billing, 1, "new")
}

// stopAfterForget is a publisher whose node ends when the subscriber has forgotten keys.
type stopAfterForget struct {
	model.Publisher
	forgot chan struct{}
}

func (s stopAfterForget) Query(ctx context.Context, subscriber string, q model.ReconcileRequest) (model.ReconcileResponse, error) {
	reply, err := s.Publisher.Query(ctx, subscriber, q)
	if len(q.Forget) == 0 {
		return reply, err
	}
	close(s.forgot)
	<-ctx.Done()
	return reply, errors.Join(err, ctx.Err())
}

// TestInterruptedCorrection stops an order module with an empty store when billing has forgotten the parts and still has their receipts.
func TestInterruptedCorrection(t *testing.T) {
	testenv.Slow(t)
	h := newHistory(t)
	order, billing := t.TempDir(), t.TempDir()
	h.run(order, billing, 1, "a")
	h.run(order, billing, 1, "b")
	f := h.open(t.TempDir(), billing)
	stop := stopAfterForget{f.publisher(), make(chan struct{})}
	f.startOutbox(t, stop)
	<-stop.forgot
	require.Empty(t, f.billing.parts(t))
	f.close(t)
	h.run(order, billing, 1, "c")
}

// TestRestartBeforeComparison restores billing, which handles a new event and restarts before order has compared anything.
func TestRestartBeforeComparison(t *testing.T) {
	testenv.Slow(t)
	h := newHistory(t)
	order, billing := t.TempDir(), t.TempDir()
	h.run(order, billing, 1, "a")
	restored := h.backup(billing)
	h.run(order, billing, 1, "missed")
	f := h.open(order, restored)
	f.startOutbox(t, publishOnly{f.local})
	f.publish(t, 1, "new")
	require.Eventually(t, func() bool { return f.billing.parts(t)["new"] == 1 }, time.Minute, 5*time.Millisecond)
	f.close(t)
	h.run(order, restored, 1, "last")
}

// TestCorrectionByAnotherLog has an empty store correct billing, while billing and the real order module keep running.
func TestCorrectionByAnotherLog(t *testing.T) {
	testenv.Slow(t) // the running module checks every 5 s
	t.Parallel()
	f := open(t, t.TempDir(), t.TempDir())
	defer f.close(t)
	f.change(t, 1, "a", "b")

	empty := openStores(t, t.TempDir(), t.TempDir())
	empty.startConsumer(t)
	empty.startOutbox(t, f.publisher())
	empty.publish(t, 1, "of the empty store")
	require.Eventually(t, func() bool { return f.billing.parts(t)["of the empty store"] == 1 }, time.Minute, 5*time.Millisecond)
	empty.close(t)
	f.awaitAgreement(t)
}
