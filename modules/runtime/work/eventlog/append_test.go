package eventlog_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/write"
	"holon/transport/runtime/delivery/model"
)

func TestAppend(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		e := order(created, 1)
		e.Cause = "the cause"
		committed := m.publish(t, t.Context(), e, counter, mailer)
		require.Len(t, committed, 2)
		require.Equal(t, model.Delivery{ID: 1, EventID: e.ID, Topic: e.Topic, Key: e.Key, Subscriber: counter, Event: committed[0].Event}, committed[0])
		require.Equal(t, model.Delivery{ID: 2, EventID: e.ID, Topic: e.Topic, Key: e.Key, Subscriber: mailer, Event: committed[0].Event}, committed[1])
		require.Same(t, committed[0].Event, committed[1].Event)

		kept, err := m.Event(t.Context(), e.ID)
		require.NoError(t, err)
		require.Equal(t, committed[0].Event, kept, "what is told is what will be read")
		want := *e
		want.Time = e.Time.UTC().Truncate(time.Microsecond)
		require.Equal(t, &want, kept)
	})
}

func TestAppendCopiesTheEvent(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		e := order(created, 1)
		committed := m.publish(t, t.Context(), e, mailer)
		require.NotSame(t, e, committed[0].Event)
		e.Key, e.Data[0] = "another", 'x'
		require.Equal(t, "order-1", committed[0].Event.Key)
		require.JSONEq(t, `{"n":1}`, string(committed[0].Event.Data))
	})
}

func TestAppendWithoutSubscribers(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		e, calls := order(created, 1), 0
		e.Data = nil
		require.NoError(t, m.write(t.Context(), func(ctx context.Context) error {
			return m.Append(ctx, e, nil, func(ds []model.Delivery) {
				calls++
				require.Empty(t, ds)
			})
		}))
		require.Equal(t, 1, calls, "who follows the log wants to know")
		require.Empty(t, m.open(t, t.Context()))
		kept, err := m.Event(t.Context(), e.ID)
		require.NoError(t, err)
		require.Empty(t, kept.Data)
	})
}

func TestUndoneTransactionLeavesNothing(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		m.publish(t, t.Context(), order(created, 1), mailer)
		var undone model.Event
		err := m.write(t.Context(), func(ctx context.Context) error {
			e := order(created, 2)
			require.NoError(t, m.Append(ctx, e, []string{mailer, counter}, func([]model.Delivery) { t.Error("told of what was undone") }))
			undone = *e
			return errModule
		})
		require.ErrorIs(t, err, errModule)
		require.Len(t, m.open(t, t.Context()), 1)
		require.Len(t, m.list(t, t.Context(), model.Filter{}), 1)
		gone, err := m.Event(t.Context(), undone.ID)
		require.NoError(t, err)
		require.Nil(t, gone)

		next := order(created, 3)
		committed := m.publish(t, t.Context(), next, mailer)
		require.Greater(t, next.ID, undone.ID, "an id that was handed out does not come again")
		require.Greater(t, committed[0].ID, int64(1))
	})
}

func TestAppendOutsideATransaction(t *testing.T) {
	t.Parallel()
	m, other := openModule(t, t.TempDir()), newModule(t, "user", t.TempDir())
	require.NoError(t, other.db.Open(t.Context()))
	defer other.db.Close(t.Context())
	require.ErrorContains(t, m.Append(t.Context(), order(created, 1), nil, ignoreDeliveries), "not inside a transaction of this database")
	err := other.write(t.Context(), func(ctx context.Context) error { return m.Append(ctx, order(created, 1), nil, ignoreDeliveries) })
	require.ErrorContains(t, err, "join a write to the storage of order")
}

func TestLogsOfTwoModulesAreApart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	orders, users := openModule(t, dir), newModule(t, "user", dir)
	require.NoError(t, users.db.Open(t.Context()))
	defer users.db.Close(t.Context())
	e := order(created, 1)
	orders.publish(t, t.Context(), e, mailer)
	require.Empty(t, users.open(t, t.Context()))
	require.Empty(t, users.list(t, t.Context(), model.Filter{}))
	receipt := model.Receipt{Subscriber: mailer, Event: e.ID}
	for _, m := range []module{orders, users} {
		ran, err := m.HandleOne(t.Context(), receipt, func(context.Context) error { return nil })
		require.NoError(t, err)
		require.True(t, ran)
	}
	users.saveOutcomes(t, t.Context(), model.Delivered, 1)
	require.Len(t, orders.open(t, t.Context()), 1)
}

// TestCommittedInOrder publishes concurrently, and rolls back some of the writes. The callbacks of all others must run in the order of
// their ids.
func TestCommittedInOrder(t *testing.T) {
	t.Parallel()
	m := openModule(t, t.TempDir())
	var committed []model.Delivery // the callbacks run one at a time
	var wg sync.WaitGroup
	for caller := range 16 {
		wg.Go(func() {
			for n := range 25 {
				err := m.write(t.Context(), func(ctx context.Context) error {
					err := m.Append(ctx, order(created, caller), []string{mailer, counter}, func(ds []model.Delivery) { committed = append(committed, ds...) })
					if n%5 == 4 {
						return errModule
					}
					return err
				})
				if n%5 != 4 && err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	require.NoError(t, m.write(t.Context(), func(context.Context) error { return nil }))
	open := m.open(t, t.Context())
	require.Len(t, open, 16*20*2)
	require.Len(t, committed, len(open))
	for i := range committed {
		require.Equal(t, open[i].ID, committed[i].ID)
		require.Equal(t, open[i].EventID, committed[i].EventID)
		require.Equal(t, committed[i].EventID, committed[i].Event.ID)
		if i > 0 {
			require.GreaterOrEqual(t, committed[i].EventID, committed[i-1].EventID)
		}
	}
}

func TestReopenedLogContinuesIDs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var lastEvent string
	var lastDelivery int64
	want := []model.Delivery{}
	for round := range 3 {
		m := newModule(t, "order", dir)
		require.NoError(t, m.db.Open(t.Context()))
		require.Equal(t, want, append([]model.Delivery{}, m.open(t, t.Context())...))
		for n := range 10 {
			e := order(created, n)
			committed := m.publish(t, t.Context(), e, mailer)
			require.Greater(t, e.ID, lastEvent)
			require.Greater(t, committed[0].ID, lastDelivery)
			lastEvent, lastDelivery = e.ID, committed[0].ID
			committed[0].Event = nil
			want = append(want, committed...)
		}
		require.Len(t, m.list(t, t.Context(), model.Filter{}), 10*(round+1))
		require.NoError(t, m.db.Close(t.Context()))
	}
}

func TestReopenedEmptyLogContinuesIDs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := newModule(t, "order", dir)
	require.NoError(t, m.db.Open(t.Context()))
	committed := m.fill(t, t.Context(), 3, mailer)
	m.saveOutcomes(t, t.Context(), model.Delivered, 1, 2, 3)
	more := m.publish(t, t.Context(), order(created, 4), mailer)
	require.Equal(t, int64(4), more[0].ID, "an id of this process does not come again, though no row is left")
	m.saveOutcomes(t, t.Context(), model.Delivered, 4)
	n, err := m.Forget(t.Context(), time.Now().Add(time.Hour), 100)
	require.NoError(t, err)
	require.Equal(t, 4, n)
	require.NoError(t, m.db.Close(t.Context()))

	// As if the clock had been set back by centuries meanwhile.
	m = newModule(t, "order", dir)
	require.NoError(t, m.db.Open(t.Context()))
	require.NoError(t, m.exec(t.Context(), `UPDATE forgotten SET last = 'f' || substr(last, 2)`))
	require.NoError(t, m.db.Close(t.Context()))
	m = openModule(t, dir)
	e := order(created, 5)
	m.publish(t, t.Context(), e, mailer)
	require.Greater(t, e.ID, committed[2].EventID)
	require.Equal(t, "f", e.ID[:1], "ids go on beyond those of events that are gone")
}

func TestIDsAreLoadedAtOpen(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := newModule(t, "order", dir)
	require.NoError(t, m.db.Open(t.Context()))
	committed := m.fill(t, t.Context(), 3, mailer)
	require.NoError(t, m.db.Close(t.Context()))

	m = openModule(t, dir)
	require.Len(t, m.open(t, t.Context()), 3)
	m.saveOutcomes(t, t.Context(), model.Delivered, ids(committed)...)
	_, err := m.Forget(t.Context(), time.Now().Add(time.Hour), 100)
	require.NoError(t, err)
	e := order(created, 4)
	require.Equal(t, int64(4), m.publish(t, t.Context(), e, mailer)[0].ID, "the relay has read up to 3")
	require.Greater(t, e.ID, committed[2].EventID)
}

func TestCountersThatCannotBeRead(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := newModule(t, "order", dir)
	require.NoError(t, m.db.Open(t.Context()))
	require.NoError(t, m.exec(t.Context(), `INSERT INTO events VALUES ('rubbish', '', '', 0, 0, 0, '', '', '', '', '')`))
	require.NoError(t, m.db.Close(t.Context()))
	require.ErrorContains(t, newModule(t, "order", dir).db.Open(t.Context()),
		`read the last ids of the event log: "rubbish" is not a UUIDv7`)
}

func TestAppendThatTheDatabaseRefuses(t *testing.T) {
	t.Parallel()
	for table, text := range map[string]string{"events": "append event: ", "deliveries": "append delivery: "} {
		m := openModule(t, t.TempDir())
		require.NoError(t, m.exec(t.Context(), fmt.Sprintf(
			`CREATE TRIGGER no BEFORE INSERT ON %s BEGIN SELECT raise(ABORT, 'no'); END`, table)))
		err := m.write(t.Context(), func(ctx context.Context) error {
			return m.Append(ctx, order(created, 1), []string{mailer}, ignoreDeliveries)
		})
		require.ErrorContains(t, err, text)
		require.Empty(t, m.list(t, t.Context(), model.Filter{}))
	}
}

func TestClosedDatabase(t *testing.T) {
	t.Parallel()
	m := newModule(t, "order", t.TempDir())
	ctx := t.Context()
	_, err := m.Open(ctx, 0, 1)
	require.ErrorContains(t, err, "read open deliveries: ")
	_, err = m.Backlog(ctx)
	require.ErrorContains(t, err, "count deliveries: ")
	_, err = m.List(ctx, model.Filter{})
	require.ErrorContains(t, err, "list events: ")
	_, err = m.Tail(ctx, "", 1)
	require.ErrorContains(t, err, "read the end of the event log: ")
	_, err = m.Event(ctx, "x")
	require.ErrorContains(t, err, "read event: ")
	_, _, err = m.Retry(ctx, model.Filter{}, model.RetryRules{})
	require.ErrorContains(t, err, "retry deliveries: ")
	_, err = m.Drop(ctx, model.Filter{})
	require.ErrorContains(t, err, "drop deliveries: ")
	_, err = m.Replay(ctx, mailer, "r", nil, model.Filter{}, ignoreDeliveries)
	require.ErrorContains(t, err, "replay events: ")
	_, err = m.Forget(ctx, time.Now(), 1)
	require.ErrorContains(t, err, "remove expired events: ")
	_, err = m.ForgetReceipts(ctx, time.Now(), 1)
	require.ErrorContains(t, err, "remove expired receipts: ")
	require.ErrorContains(t, m.Load(ctx, []*model.Delivery{{EventID: "x"}}), "load events: ")
	require.Error(t, m.SaveOutcomes(ctx, []model.Outcome{{ID: 1, State: model.Delivered}}))
	_, err = m.HandleOne(ctx, model.Receipt{}, func(context.Context) error { return nil })
	require.Error(t, err)
}

func TestReadsInsideATransactionAreRefused(t *testing.T) {
	onBothEngines(t, func(t *testing.T, m module) {
		err := m.write(t.Context(), func(ctx context.Context) error {
			_, err := m.List(ctx, model.Filter{})
			return err
		})
		require.ErrorIs(t, err, write.ErrInTransaction)
	})
}
