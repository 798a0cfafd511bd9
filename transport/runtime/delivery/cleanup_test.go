package delivery_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// Events and receipts that are older than Settings.Keep are removed in batches, and a failure is logged.
func TestCleanup(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t) // a day passes, a second at a time
	bubble(t, func(t *testing.T) {
		h := newFixture(t)
		h.settings.Keep = time.Hour
		log := &faultyLog{eventLog: h.shop}
		h.log = log
		h.run(t)
		for range 3 {
			h.sellEach(t, model.CleanupBatchSize/2, 1, 1)
			h.shop.exec(t, `DELETE FROM deliveries`)
		}
		h.sell(t, sale{Key: "a", Version: 1})
		advance(saveTime)
		all := len(h.sales(t))
		require.Equal(t, 3*(model.CleanupBatchSize/2)+1, all)
		advance(time.Hour - model.CleanupInterval)
		require.Len(t, h.sales(t), all)
		log.fail(&log.forget, func() error { return errors.New("a bad sector") })
		advance(2 * model.CleanupInterval)
		require.Len(t, h.sales(t), all)
		require.Equal(t, "events", h.logs.of("could not remove expired rows")[0].attrs["what"])
		log.fail(&log.forget, nil)
		advance(model.CleanupInterval)
		require.Empty(t, h.sales(t))
		require.NotZero(t, h.receipts(t), "they outlive the events by a day")
		h.outbox.Stop() // the outbox would read its log every few seconds
		advance(24 * time.Hour)
		require.Zero(t, h.receipts(t))
	})
}

// receipts counts till's receipts.
func (h *fixture) receipts(t *testing.T) (n int) {
	t.Helper()
	require.NoError(t, h.till.queries.Read(t.Context(), func(ctx context.Context, db sqlconn.DBTX) error {
		return db.QueryRowContext(ctx, `SELECT count(*) FROM inbox`).Scan(&n)
	}))
	return n
}
