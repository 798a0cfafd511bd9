package eventlog_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// follower reads the events of the topic created from the log of the module order.
type follower struct {
	module
	t       *testing.T
	address string
	cursor  eventlog.Cursor
}

func startFollower(t *testing.T) *follower {
	t.Helper()
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	f := &follower{module: openShared(t, databaseParams(t, "order", address)), t: t, address: address}
	f.requireBreak()
	return f
}

func (f *follower) requireBreak() {
	f.t.Helper()
	ids, isContinuous, err := f.NewEventIDs(f.t.Context(), &f.cursor, []string{created})
	require.NoError(f.t, err)
	require.Empty(f.t, ids)
	require.False(f.t, isContinuous)
}

// requireNew also requires that further polls, which raise the floor, return nothing.
func (f *follower) requireNew(want ...string) {
	f.t.Helper()
	for range 5 {
		ids, isContinuous, err := f.NewEventIDs(f.t.Context(), &f.cursor, []string{created})
		require.NoError(f.t, err)
		require.True(f.t, isContinuous)
		require.ElementsMatch(f.t, want, ids)
		want = nil
	}
}

// insertEventOfAge inserts an event as any release does, and returns its id.
func (p psql) insertEventOfAge(age time.Duration) string {
	id := new(eventlog.Sequence).Next(time.Now().Add(-age))
	p.exec(fmt.Sprintf(`INSERT INTO "order".events VALUES ('%s', '%s', 'k', 1, 1, 0, '', '', '', '{}')`, id, created))
	return id
}

func TestCursorFindsALateCommit(t *testing.T) {
	f := startFollower(t)
	f.cursor.Backdate(time.Hour)
	slow, quick, unrelated := connect(t, f.address), connect(t, f.address), connect(t, f.address)
	unrelated.exec("BEGIN ISOLATION LEVEL REPEATABLE READ", `INSERT INTO "order".orders VALUES ('1')`)
	slow.exec("BEGIN", "SAVEPOINT s")
	late := slow.insertEventOfAge(30 * time.Minute)
	f.requireNew(quick.insertEventOfAge(20 * time.Minute))
	f.requireNew(quick.insertEventOfAge(10 * time.Minute))
	slow.exec("COMMIT")
	f.requireNew(late)
	require.Zero(t, f.cursor.Buckets(), "the unrelated transaction does not hold the floor")
}

func TestCursorFindsTheEventsOfWrongClocks(t *testing.T) {
	f := startFollower(t)
	for _, offset := range []time.Duration{-time.Hour, time.Hour} {
		other := &follower{module: openShared(t, databaseParams(t, "order", f.address)), t: t}
		eventlog.SetClock(other.Log, func() time.Time { return time.Now().Add(offset) })
		other.requireBreak()
		first, second := order(created, 1), order(created, 2)
		other.publish(t, t.Context(), first)
		other.publish(t, t.Context(), order(paid, 1))
		f.requireNew(first.ID)
		f.publish(t, t.Context(), second)
		f.requireNew(second.ID)
		other.requireNew(first.ID, second.ID)
	}
}

func TestCursorFindsAnEventThatTakesThePlaceOfAnErasedOne(t *testing.T) {
	f := startFollower(t)
	db := connect(t, f.address)
	erased := db.insertEventOfAge(-time.Hour) // so that the floor does not pass it
	f.requireNew(erased)
	inSameBucket := erased[:len(erased)-12] + "000000000000"
	db.exec(`UPDATE "order".events SET id = '` + inSameBucket + `'`)
	f.requireNew(inSameBucket)
}

func TestCursorReportsARestore(t *testing.T) {
	f := startFollower(t)
	db := connect(t, f.address)
	db.exec(`TRUNCATE "order".events`)
	db.insertEventOfAge(0)
	f.requireBreak()
	f.requireNew(db.insertEventOfAge(0))
}

func TestCursorFindsStagedEventsAndArrivals(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ctx := t.Context()
	p := postgresParams(t, "order")
	p.Dir = t.TempDir()
	f := &follower{module: moduleWith(t, p), t: t}
	arrivals := eventlog.NewArrivals(f.db, f.Log)
	require.NoError(t, f.db.Open(ctx))
	t.Cleanup(func() { require.NoError(t, f.db.Close(context.WithoutCancel(ctx))) })
	f.requireBreak()

	staging := f.Ports().Staging
	var want []*model.Event
	require.NoError(t, f.write(ctx, func(ctx context.Context) error { return staging.Stage(ctx, order(created, 1)) }))
	_, err := staging.MoveToLog(ctx, []string{created}, 10, func(*model.Event) []string { return nil },
		func(e *model.Event, _ []model.Delivery) { want = append(want, e) })
	require.NoError(t, err)
	valid, parked := &delivery.Arrival{Event: *order(created, 2)}, &delivery.Arrival{Event: *order(created, 3), Reason: "bad"}
	valid.Event.Time = valid.Event.Time.UTC().Truncate(time.Microsecond)
	parked.Event.Data = []byte(storedwork.ParkedMessagePrefix + "inlet=bank\n")
	require.NoError(t, arrivals.Receive(ctx, []*delivery.Arrival{valid, parked}, func(*delivery.Arrival, []model.Delivery) {}))

	ids := []string{want[0].ID, valid.Event.ID, parked.Event.ID}
	f.requireNew(ids...)
	events, isComplete, err := f.LoadForWatchers(ctx, ids)
	require.NoError(t, err)
	require.True(t, isComplete)
	require.Equal(t, append(want, &valid.Event), events)
	_, isComplete, err = f.LoadForWatchers(ctx, []string{"gone"})
	require.NoError(t, err)
	require.False(t, isComplete)
}
