package eventlog_test

import (
	"context"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
)

// operation is some calls of the log, whose pages are counted together.
type operation struct {
	name         string
	reads        need
	onlyOnServer bool
	// prepare may be nil. Its pages do not count.
	prepare, run func(context.Context, *agedLog)
}

// need says what an operation has to read, beyond the rows that it returns or changes.
type need int

const (
	_ need = iota
	// deletedRows are the rows that an old snapshot keeps.
	deletedRows
	// wholeQueue is the table of deliveries, with its parked and deleted rows.
	wholeQueue
	// wholeTable is the log, the inbox or the timers.
	wholeTable
)

func doNothing(context.Context) error { return nil }

func publishOne(ctx context.Context, l *agedLog) {
	l.last = l.publish(l.t, ctx, order(created, 7), mailer)
}

func publishAndPark(ctx context.Context, l *agedLog) {
	publishOne(ctx, l)
	l.saveOutcomes(l.t, ctx, model.Parked, l.last[0].ID)
}

func vacuum(_ context.Context, l *agedLog) {
	if l.server != nil {
		l.exec(`VACUUM events, inbox`)
	}
}

// fireBatch fires the next timers.
func (l *agedLog) fireBatch(ctx context.Context, size int) {
	due, _, err := l.ports.Timers.DueTimers(ctx, []string{"order.due"}, time.Now(), size)
	require.NoError(l.t, err)
	require.Len(l.t, due, size)
	l.need(l.ports.Timers.Fire(ctx, due, func(context.Context, model.Timer) error { return nil }))
}

// deleteExpired removes a batch each of events, receipts and ids of a broker's messages.
func (l *agedLog) deleteExpired(ctx context.Context, size int) {
	removers := []func(context.Context, time.Time, int) (int, error){l.ports.Log.Forget, l.ports.Inbox.ForgetReceipts, l.arrivals.ForgetReceipts}
	for _, remove := range removers {
		n, err := remove(ctx, l.timeAt(-100), size)
		require.NoError(l.t, err)
		require.Equal(l.t, size, n)
	}
}

// operations run in this order, on the same database.
var operations = []operation{
	{name: "publish, read and save", run: func(ctx context.Context, l *agedLog) {
		publishOne(ctx, l)
		l.need(l.ports.Log.Load(ctx, []*model.Delivery{{EventID: l.last[0].EventID}}))
		if l.server == nil {
			require.Len(l.t, l.open(l.t, ctx), 1)
			l.need(l.ports.Log.Skip(ctx, counter, 0))
			l.need(l.ports.Log.OpenOfTenant(ctx, model.TenantRange{Subscriber: mailer, After: l.last[0].ID - 1, UpTo: l.last[0].ID, Limit: 100}))
		}
		l.saveOutcomes(l.t, ctx, model.Retrying, l.last[0].ID)
		l.saveOutcomes(l.t, ctx, model.Delivered, l.last[0].ID)
	}},
	{name: "heartbeat and idle checks", onlyOnServer: true, run: func(ctx context.Context, l *agedLog) {
		l.heartbeat(ctx)
		l.need(l.ports.Poller.LastID(ctx))
		l.need(eventlog.HasNothingNew(ctx, l.Log))
	}},
	{name: "find new events for watchers", onlyOnServer: true, run: func(ctx context.Context, l *agedLog) {
		var c eventlog.Cursor
		for range 3 {
			ids, _, err := l.NewEventIDs(ctx, &c, []string{created})
			require.NoError(l.t, err)
			_, _, err = l.LoadForWatchers(ctx, ids)
			require.NoError(l.t, err)
			l.publish(l.t, ctx, order(created, 7))
		}
	}},
	{name: "end a lease", onlyOnServer: true, run: func(ctx context.Context, l *agedLog) { l.need(l.ports.Poller.EndLease(ctx, "b")) }},
	{name: "poll from the beginning", onlyOnServer: true, prepare: publishOne, run: func(ctx context.Context, l *agedLog) {
		open, _, err := l.ports.Poller.Poll(ctx, model.Poll{Subscriber: mailer, Shards: []int64{model.ShardOf(rareKey)}, Limit: 100, Events: true})
		require.NoError(l.t, err)
		require.Len(l.t, open, 1)
		l.need(l.ports.Poller.Next(ctx, mailer, []string{rareKey}))
	}},
	{name: "count the backlog", run: func(ctx context.Context, l *agedLog) {
		backlog, err := l.ports.Log.Backlog(ctx)
		require.NoError(l.t, err)
		require.Equal(l.t, l.parked, backlog[0].Parked)
	}},
	{name: "find the tenants of a full backlog", reads: wholeQueue, run: func(ctx context.Context, l *agedLog) {
		l.need(l.ports.Log.TenantsWithBacklog(ctx, 100))
	}},
	{name: "read the queue from its start", reads: wholeQueue, onlyOnServer: true, run: func(ctx context.Context, l *agedLog) {
		l.need(l.ports.Log.Open(ctx, 0, 100))
		l.need(l.ports.Log.Skip(ctx, counter, 0))
	}},
	{name: "move staged events", onlyOnServer: true, run: func(ctx context.Context, l *agedLog) {
		l.need(l.write(ctx, func(ctx context.Context) error { return l.ports.Staging.Stage(ctx, order(created, 1)) }))
		moved, err := l.ports.Staging.MoveToLog(ctx, []string{created}, 256, func(*model.Event) []string { return nil }, func(*model.Event, []model.Delivery) {})
		require.NoError(l.t, err)
		require.Equal(l.t, 1, moved)
	}},
	{name: "handle an event and a job", run: func(ctx context.Context, l *agedLog) {
		receipt := model.Receipt{Subscriber: counter, Event: l.last[0].EventID}
		l.need(l.ports.Jobs.WriteClaims(ctx, "a", []*model.Claim{{Receipt: receipt, Lease: time.Minute, Attempt: 1}}))
		l.need(l.ports.Jobs.FailJob(ctx, counter, receipt.Event, "canceled"))
		l.need(l.ports.Inbox.HandleOne(ctx, receipt, doNothing))
		l.need(l.ports.Inbox.HasReceipt(ctx, receipt))
		l.need(l.ports.Jobs.WriteClaims(ctx, "a", []*model.Claim{{Receipt: receipt, Delete: true}}))
	}},
	{name: "receive from a broker", run: func(ctx context.Context, l *agedLog) {
		message := &delivery.Arrival{Inlet: "hook", ID: "1", Event: *order(created, 1)}
		l.need(l.arrivals.Receive(ctx, []*delivery.Arrival{message}, func(*delivery.Arrival, []model.Delivery) {}))
		l.need((*eventlog.Positions)(l.arrivals).Save(ctx, map[string]int64{"orders/0": 1}, false))
		l.need(l.arrivals.ForgetReceiptsOf(ctx, []string{"hook"}, l.timeAt(-100), 1))
	}},
	{name: "set, move and drop a timer", run: func(ctx context.Context, l *agedLog) {
		timer := model.Timer{Topic: paid, Key: rareKey, Due: later, Data: []byte("{}")}
		l.need(l.write(ctx, func(ctx context.Context) error { return l.ports.Timers.SetTimer(ctx, timer, func() {}) }))
		l.need(l.ports.Timers.DueTimers(ctx, []string{created, paid}, time.Now(), 256))
		l.need(l.ports.Timers.DueTimersExcept(ctx, []string{"acme"}, []string{created, paid}, time.Now(), 256))
		l.need(l.ports.Timers.CountTimers(ctx, 100))
		l.need(l.ports.Timers.Timers(ctx, paid, rareKey, 1))
		l.need(l.ports.Timers.PostponeTimer(ctx, model.Timer{Topic: paid, Key: rareKey}, later))
		l.need(l.ports.Timers.MoveTimer(ctx, paid, rareKey, time.Time{}))
	}},
	{name: "list running jobs and the first timers", reads: deletedRows, run: func(ctx context.Context, l *agedLog) {
		l.need(l.ports.Jobs.RunningJobs(ctx, counter))
		l.need(l.ports.Timers.MoveTimer(ctx, "order.renewed", rareKey, later))
		l.need(l.ports.Timers.Timers(ctx, "", "", 20))
	}},

	{name: "list the newest events", reads: wholeQueue, run: func(ctx context.Context, l *agedLog) { l.list(l.t, ctx, model.Filter{Limit: 20}) }},
	{name: "search for a rare key", reads: wholeQueue, run: func(ctx context.Context, l *agedLog) {
		require.NotEmpty(l.t, l.list(l.t, ctx, model.Filter{Key: rareKey, Limit: 20}))
	}},
	{name: "search for a busy key", reads: wholeQueue, run: func(ctx context.Context, l *agedLog) {
		require.Len(l.t, l.list(l.t, ctx, model.Filter{Key: busyKey, Before: l.idAt(2000), Limit: 20}), 20)
	}},
	{name: "tail and show", run: func(ctx context.Context, l *agedLog) {
		l.need(l.ports.Admin.Tail(ctx, "", 1))
		l.need(l.ports.Admin.Tail(ctx, l.idAt(-50), 20))
		l.need(l.ports.Admin.Event(ctx, l.last[0].EventID))
	}},
	{name: "replay a key and an hour", run: func(ctx context.Context, l *agedLog) {
		l.need(l.ports.Admin.Replay(ctx, counter, "first", []string{created}, model.Filter{Key: "order-2001"}, ignoreDeliveries))
		l.need(l.ports.Admin.Replay(ctx, counter, "second", []string{paid}, model.Filter{Since: time.Now().Add(-time.Hour)}, ignoreDeliveries))
	}},
	{name: "list parked work", reads: wholeQueue, prepare: publishAndPark, run: func(ctx context.Context, l *agedLog) {
		require.Len(l.t, l.list(l.t, ctx, model.Filter{State: model.Parked, Limit: 20}), 20)
		require.Empty(l.t, l.list(l.t, ctx, model.Filter{State: model.Parked, Topic: paid}))
	}},
	{name: "find what has overtaken parked work", reads: wholeQueue, run: func(ctx context.Context, l *agedLog) {
		later, err := l.ports.Admin.LaterEvents(ctx, mailer, []model.Delivery{{EventID: l.idAt(1), Key: rareKey}})
		require.NoError(l.t, err)
		require.NotEmpty(l.t, later[0].Handled)
		l.need(l.ports.Admin.LaterArrival(ctx, l.idAt(1), rareKey))
		l.need(l.ports.Admin.OvertakenInReplay(ctx, counter, []string{created}, model.Filter{Key: rareKey}, nil))
	}},
	{name: "retry and drop", reads: wholeQueue, run: func(ctx context.Context, l *agedLog) {
		one := model.Filter{ID: l.last[0].EventID, State: model.Parked}
		_, _, err := l.ports.Admin.Retry(ctx, one, model.RetryRules{})
		require.NoError(l.t, err)
		l.need(l.ports.Admin.Drop(ctx, model.Filter{ID: one.ID}))
		l.need(l.ports.Log.Backlog(ctx))
	}},

	{name: "a new subscriber of a quiet topic", run: func(ctx context.Context, l *agedLog) {
		since, err := l.ports.CatchUp.RecordSubscription(ctx, quietSubscriber, paid)
		require.NoError(l.t, err)
		l.need(l.ports.CatchUp.HasMissingDeliveries(ctx, quietSubscriber, []string{paid}))
		l.need(l.ports.CatchUp.CatchUp(ctx, quietSubscriber, map[string]time.Time{paid: since}))
		lacks, err := l.ports.CatchUp.HasMissingDeliveries(ctx, quietSubscriber, []string{paid})
		require.NoError(l.t, err)
		require.False(l.t, lacks)
	}},
	{
		name: "an outlet catches up", reads: wholeQueue,
		prepare: func(ctx context.Context, l *agedLog) {
			l.need(l.Rejoin(ctx, "outlet.far", paid, time.Hour))
			l.publish(l.t, ctx, order(paid, 1))
			l.need(l.Rejoin(ctx, "outlet.far", paid, -time.Hour))
			l.publish(l.t, ctx, order(paid, 1), "outlet.far")
		},
		run: func(ctx context.Context, l *agedLog) {
			l.need(l.Rejoin(ctx, "outlet.far", paid, time.Hour))
			l.need(l.ports.CatchUp.CatchUp(ctx, "outlet.far", map[string]time.Time{paid: time.Now().Add(-time.Hour)}))
		},
	},
	{
		name:    "the last receipt of a quiet subscriber",
		prepare: func(ctx context.Context, l *agedLog) { l.need(l.ports.Reconcile.Latest(ctx, quietSubscriber)) },
		run: func(ctx context.Context, l *agedLog) {
			latest, err := l.ports.Reconcile.Latest(ctx, quietSubscriber)
			require.NoError(l.t, err)
			require.NotEmpty(l.t, latest)
		},
	},
	{name: "the last receipt of a subscriber, at a start", run: func(ctx context.Context, l *agedLog) {
		latest, err := l.ports.Reconcile.Latest(ctx, recentSubscriber)
		require.NoError(l.t, err)
		require.NotEmpty(l.t, latest)
	}},
	{name: "compare with a subscriber", reads: wholeQueue, run: func(ctx context.Context, l *agedLog) {
		r := l.ports.Reconcile
		epoch, err := r.Epoch(ctx)
		require.NoError(l.t, err)
		l.need(r.RecordStart(ctx))
		l.need(r.Gaps(ctx))
		l.need(r.SetCheckpoint(ctx, "log of", l.idAt(-20), epoch))
		l.need(r.Checkpoint(ctx, "log of"))
		l.need(r.Delivered(ctx, mailer, l.idAt(-20), l.began, 100))
		l.need(r.Handled(ctx, counter, l.idAt(-20), 100))
		l.need(r.Unknown(ctx, []string{l.idAt(-20)}))
		l.need(r.Missed(ctx, counter, []string{l.idAt(-20)}))
	}},
	{name: "repair a subscriber", run: func(ctx context.Context, l *agedLog) {
		r, gaps := l.ports.Reconcile, []model.Gap{{After: l.idAt(-20), Before: l.idAt(-10)}}
		keys, err := r.HandledKeysInGaps(ctx, counter, gaps, 100)
		require.NoError(l.t, err)
		l.need(r.Rewind(ctx, counter, "log of", "as-is-1", gaps, keys))
		l.need(r.DeleteReceiptsInGaps(ctx, counter, gaps, keys))
	}},

	{
		name:    "index the keys of new events",
		prepare: func(ctx context.Context, l *agedLog) { l.fill(l.t, ctx, 10) },
		run: func(ctx context.Context, l *agedLog) {
			if l.server == nil {
				l.need(eventlog.UpdateKeyTable(ctx, l.Log))
			}
		},
	},
	{
		name: "a late batch of timers for one instant",
		prepare: func(ctx context.Context, l *agedLog) {
			l.insertTimers(l.rows, "order.due", time.Now().Add(-time.Second))
			for range l.rows / 256 / 8 {
				l.fireBatch(ctx, 256)
			}
		},
		run: func(ctx context.Context, l *agedLog) { l.fireBatch(ctx, 1) },
	},
	{
		name: "a late batch of expired rows",
		prepare: func(ctx context.Context, l *agedLog) {
			for range l.rows/500/2 + 1 { // not a multiple of 50,000 events, after which the next ones are selected
				l.deleteExpired(ctx, 500)
			}
		},
		run: func(ctx context.Context, l *agedLog) { l.deleteExpired(ctx, 1) },
	},
	{name: "the end of a cleanup", reads: wholeQueue, prepare: vacuum, run: func(ctx context.Context, l *agedLog) {
		l.need(l.ports.Log.Forget(ctx, l.began, 100))
		l.need(l.ports.Inbox.ForgetReceipts(ctx, l.timeAt(l.rows/2+510), 100))
	}},
	{
		name: "a cleanup notes overtaken work", reads: wholeQueue,
		prepare: func(ctx context.Context, l *agedLog) {
			publishAndPark(ctx, l)
			l.exec(`UPDATE deliveries SET event = '0' WHERE event = '` + l.last[0].EventID + `'`)
		},
		run: func(ctx context.Context, l *agedLog) { l.need(l.ports.Log.Forget(ctx, l.began.Add(-time.Second), 1)) },
	},
	{
		name: "search for a busy key before its index is built", reads: wholeQueue, onlyOnServer: true,
		prepare: func(_ context.Context, l *agedLog) {
			l.exec(`UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'holon_events_by_key'::regclass`)
		},
		run: func(ctx context.Context, l *agedLog) {
			require.Len(l.t, l.list(l.t, ctx, model.Filter{Key: busyKey, Limit: 20}), 20)
		},
	},
	{
		name: "a test's jump in time", reads: wholeTable,
		// Rewriting every timer could occupy the log's only connection until the node's lease has expired.
		prepare: func(_ context.Context, l *agedLog) { l.exec(`DELETE FROM timers WHERE key <> '` + rareKey + `'`) },
		run:     func(ctx context.Context, l *agedLog) { l.need(l.ports.Jobs.ShortenWaits(ctx, time.Second)) },
	},
}
