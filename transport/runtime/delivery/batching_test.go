package delivery_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// countingInbox counts the calls of an inbox. If refuse is set, a batch fails with its error after the effects have run.
type countingInbox struct {
	model.InboxPort
	alone, batches *atomic.Int64
	refuse         func(error) error
}

func (i countingInbox) HandleOne(ctx context.Context, r model.Receipt, fn func(context.Context) error) (bool, error) {
	i.alone.Add(1)
	return i.InboxPort.HandleOne(ctx, r, fn)
}

func (i countingInbox) HandleBatch(ctx context.Context, effects []*model.Effect) error {
	i.batches.Add(1)
	return i.refuse(i.InboxPort.HandleBatch(ctx, effects))
}

// The effects of a failed batch run one by one if one of them may be the cause, but not if the store is unavailable.
func TestBatchThatFails(t *testing.T) {
	testenv.Slow(t)
	raw := errors.New("database or disk is full")
	for name, row := range map[string]struct {
		handler error
		store   func(error) error
		alone   bool
	}{
		"the disk was full at the commit": {nil, func(error) error { return errDiskFull }, false},
		"the store is closed":             {nil, func(error) error { return status.New(status.Unavailable, "storage_closed", "closed") }, false},
		"the disk was full under a statement": {
			raw, func(err error) error { return status.New(status.StorageFull, "", "no room").WithCause(err) }, false,
		},
		"a row is locked":       {nil, func(error) error { return status.New(status.Unavailable, "storage_busy", "busy") }, true},
		"a handler has no room": {errDiskFull, func(err error) error { return err }, true},
		"a handler fails":       {raw, func(err error) error { return err }, true},
		"the store fails":       {nil, func(error) error { return raw }, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				h := newFixture(t)
				h.sharesCommits = true
				var alone, batches atomic.Int64
				h.inbox = func(i model.InboxPort) model.InboxPort { return countingInbox{i, &alone, &batches, row.store} }
				h.handle = func(context.Context, sale) error { return row.handler }
				h.build(t)
				h.sellEach(t, 50, 1, 1)
				h.startConsumer(t)
				h.startOutbox(t)
				advance(100 * time.Millisecond)
				require.Positive(t, batches.Load())
				if row.alone {
					require.Greater(t, alone.Load(), int64(40))
				} else {
					require.Zero(t, alone.Load())
				}
			})
		})
	}
}

// TestContendedBatchesShrink has PostgreSQL roll back every third run of a handler, as when another node changes the same rows all the time.
// Only a small batch can commit.
func TestContendedBatchesShrink(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	h := newFixture(t)
	h.till = openOnServer(t, "till")
	h.sharesCommits = true
	var runs atomic.Int64
	h.handle = func(ctx context.Context, s sale) error {
		if runs.Add(1)%3 != 0 {
			return h.post(ctx, s)
		}
		tx, err := h.till.queries.Within(ctx)
		if err == nil {
			_, err = tx.ExecContext(ctx, "DO $$ BEGIN RAISE serialization_failure; END $$")
		}
		return err
	}
	h.run(t)
	const sales = 64
	h.sellEach(t, sales, 1, 1)
	require.Eventually(t, func() bool { return len(h.entries(t, model.Delivered)) == sales }, time.Minute, 10*time.Millisecond)
	require.Empty(t, h.logs.of("subscriber returned an error"))
	require.Len(t, h.postings(t), sales)
}
