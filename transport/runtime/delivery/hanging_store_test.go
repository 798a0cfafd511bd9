package delivery_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// Events that time out while the store hangs count no attempt.
func TestHangingStore(t *testing.T) {
	testenv.Slow(t)
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.Timeout = time.Second
		release := make(chan struct{})
		var hangs atomic.Bool
		hangs.Store(true)
		h.inbox = func(i model.InboxPort) model.InboxPort { return hangingInbox{i, release, &hangs} }
		h.build(t)
		h.startConsumer(t)
		h.startOutbox(t)
		h.sellEach(t, 300, 1, 1)
		advance(10 * time.Minute)
		entries, err := h.shop.List(t.Context(), model.Filter{State: model.Parked})
		require.NoError(t, err)
		require.LessOrEqual(t, len(entries), 128, "those that the store had taken alone may be given up")
		hangs.Store(false)
		close(release)
		_, err = h.outbox.Retry(t.Context(), model.Filter{State: model.Parked})
		require.NoError(t, err)
		advance(5 * time.Minute)
		h.requireOrder(t, 300)
	})
}

// hangingInbox is an inbox that blocks until it is released.
type hangingInbox struct {
	model.InboxPort
	release chan struct{}
	hangs   *atomic.Bool
}

func (i hangingInbox) HandleBatch(ctx context.Context, effects []*model.Effect) error {
	if i.hangs.Load() {
		<-i.release
	}
	return i.InboxPort.HandleBatch(ctx, effects)
}
