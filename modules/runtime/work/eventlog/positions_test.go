package eventlog_test

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

func TestTheFloorFollowsTheReceipts(t *testing.T) {
	t.Parallel()
	t.Run("file", func(t *testing.T) {
		testFloor(t, moduledb.Params{Module: "order", Migrations: schema, Log: slog.New(slog.DiscardHandler)})
	})
	t.Run("server", func(t *testing.T) {
		testenv.Slow(t)
		testFloor(t, postgresParams(t, "order"))
	})
}

func testFloor(t *testing.T, p moduledb.Params) {
	const day = 24 * time.Hour
	p.Dir = t.TempDir()
	ctx, m, began := t.Context(), moduleWith(t, p), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	now, arrivals := began, eventlog.NewArrivals(m.db, m.Log)
	positions := (*eventlog.Positions)(arrivals)
	eventlog.SetClock(m.Log, func() time.Time { return now })
	require.NoError(t, m.db.Open(ctx))
	defer func() { require.NoError(t, m.db.Close(ctx)) }()
	store := func(after time.Duration, next int64) {
		now = began.Add(after)
		require.NoError(t, arrivals.Receive(ctx, []*delivery.Arrival{{Inlet: "bank", ID: fmt.Sprint(next)}}, func(*delivery.Arrival, []model.Delivery) {}))
		require.NoError(t, positions.Save(ctx, map[string]int64{"p": next}, false))
	}
	floorAfterForgetting := func(partition string, before time.Duration) int64 {
		_, err := arrivals.ForgetReceipts(ctx, began.Add(before), 100)
		require.NoError(t, err)
		offset, at, err := positions.Floor(ctx, partition)
		require.NoError(t, err)
		if at.IsZero() {
			return -1
		}
		return offset
	}

	require.NoError(t, positions.Save(ctx, map[string]int64{"latest": 7}, true))
	require.NoError(t, positions.Save(ctx, map[string]int64{"latest": 9}, true))
	store(0, 10)
	store(time.Hour, 20)
	store(day, 30)
	require.EqualValues(t, 7, floorAfterForgetting("latest", 0), "where the inlet began")
	require.EqualValues(t, -1, floorAfterForgetting("p", 0), "all messages are still recognised")
	require.EqualValues(t, 20, floorAfterForgetting("p", time.Minute))

	// An old backup is restored, and the inlet goes on at the group's offset. A reset must still bring the messages in between.
	require.EqualValues(t, 30, floorAfterForgetting("p", 20*day))
	store(30*day, 500)
	require.EqualValues(t, 30, floorAfterForgetting("p", 20*day))

	// The stored format. Never change this text.
	const kept = `[{"offset":30,"first":"2026-01-02T00:00:00Z","last":"2026-01-02T00:00:00Z"},` +
		`{"offset":500,"first":"2026-01-31T00:00:00Z","last":"2026-01-31T00:00:00Z"}]`
	require.Equal(t, 1, m.count(t, ctx, "SELECT count(*) FROM caught_up WHERE subscriber = '#position p' AND event = $1", kept))
	require.NoError(t, m.write(ctx, func(ctx context.Context) error {
		return m.exec(ctx, "INSERT INTO caught_up VALUES ('#position kept', $1)", kept)
	}))
	require.EqualValues(t, 30, floorAfterForgetting("kept", 0))
}
