package eventlog

import (
	"context"
	"embed"
	"fmt"
	"io/fs"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/ownschema"
	"holon/modules/runtime/db/pg/onlineindex"
	"holon/modules/runtime/db/pg/periodic"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/delivery/model"
)

//go:embed migrations arrivals
var migrationFiles embed.FS

// Log stores the published events, the inbox and the timers of one module. Callers use it through the interfaces that [Log.Ports]
// returns. A Log is safe for concurrent use while its database is open.
type Log struct {
	db         *database
	ids        *eventIDGenerator
	deliveries *deliveryWriter

	events    *eventStore
	admin     *adminStore
	poller    *deliveryPoller
	catchUp   *catchUpStore
	reconcile *reconcileStore
	inbox     *inbox
	timers    *timerStore
	staging   *stagingStore
}

// New returns the log in a module's database. It must be called before db is opened.
func New(db *moduledb.DB) *Log {
	attachMigrations(db, logTables.Migrations, "migrations")
	d := &database{onPostgres: db.Shared(), qualify: ownschema.Qualifier(db), history: model.NoHistory{}, now: time.Now}
	d.closed = db.ClosedTenants()
	d.commitSQL.insertEvent = d.qualify(insertEventWithDeliveries)
	d.commitSQL.insertArrivals = d.qualify(insertArrivalEvents)
	d.commitSQL.deleteDelivered = d.qualify(deleteDeliveredPostgres)
	d.commitSQL.updateFailed = d.qualify(updateFailedPostgres)
	d.commitSQL.probeEvent = d.qualify(probeEvent)
	d.commitSQL.insertStaged = d.qualify(insertStaged)
	d.commitSQL.insertReceipts = d.qualify(insertReceipts.postgres)
	if d.onPostgres {
		d.periodicSQL = make(map[*perEngineSQL]string)
		for _, s := range []*perEngineSQL{upsertHeartbeat, selectLastID, selectHasNothingNew, selectRecentEvents} {
			d.periodicSQL[s] = ownschema.Qualify(db.Stats().Server.Schema, s.postgres)
		}
	}
	ids, deliveries, horizon := &eventIDGenerator{db: d}, &deliveryWriter{db: d}, &committedIDTracker{}
	foundStaged, staged := make(chan struct{}, 1), &stagedFloor{}
	counter := &backlogCounter{db: d, horizon: horizon, staged: staged, changes: &deliveries.changes}
	retention := &eventRetention{db: d, deliveries: deliveries, counter: counter}
	l := &Log{
		db: d, ids: ids, deliveries: deliveries,
		events:    &eventStore{db: d, ids: ids, deliveries: deliveries, counter: counter, retention: retention},
		admin:     &adminStore{laterEventFinder: laterEventFinder{d}, db: d, deliveries: deliveries},
		poller:    &deliveryPoller{db: d, horizon: horizon, counter: counter, staged: staged, foundStaged: foundStaged},
		catchUp:   &catchUpStore{db: d, deliveries: deliveries},
		reconcile: &reconcileStore{db: d, deliveries: deliveries, storeID: db.StoreID},
		inbox:     &inbox{db: d},
		timers:    &timerStore{db: d, ids: ids, hasTenants: db.Tenant() != ""},
		staging:   &stagingStore{db: d, ids: ids, floor: staged, found: foundStaged},
	}
	d.Queries = moduledb.BindReadCommitted(db, l.prepareStatements)
	return l
}

// attachMigrations adds the migrations in an embedded folder to db. db tracks their version under name, separately from the module's
// own migrations.
func attachMigrations(db *moduledb.DB, name, dir string) {
	migrations, err := fs.Sub(migrationFiles, dir)
	if err != nil {
		panic(err) // fs.Sub fails only for an invalid path, and the callers pass constants
	}
	db.Attach(name, migrations)
}

// Ports returns the storage interfaces through which package events publishes, delivers and receives the module's events.
func (l *Log) Ports() *model.Ports {
	return &model.Ports{
		Shared: l.db.onPostgres, Log: l.events, Admin: l.admin, Poller: l.poller, CatchUp: l.catchUp, Reconcile: l.reconcile,
		Inbox: l.inbox, Timers: l.timers, Jobs: &jobStore{l.db}, History: l.db.history, Staging: l.staging, Closed: l.db.closed,
	}
}

// SetHistory tells the log about the other releases of the program. It must be called before Ports.
func (l *Log) SetHistory(h model.History) { l.db.history = h }

// Rejoin returns the time from which a topic's events are forwarded to a broker or webhook. subscriber names the forwarder. The first
// call stores the current time.
//
// An operator may remove a forwarder from the settings, and add it again much later. If it has missed an event older than maxAbsence,
// it starts again from now. missed is then the time of the first event that is skipped.
func (l *Log) Rejoin(ctx context.Context, subscriber, topic string, maxAbsence time.Duration) (since, missed time.Time, err error) {
	return l.catchUp.Rejoin(ctx, subscriber, topic, maxAbsence)
}

// prepareStatements prepares the log's statements on db. On SQLite it also loads the highest ids of events and deliveries, so that new ids
// continue after them.
func (l *Log) prepareStatements(ctx context.Context, db sqlconn.DBTX) (preparedStatements, error) {
	l.db.combiner, _ = db.(periodic.Combiner) // the connection for reads comes last
	l.db.indexes, _ = db.(onlineindex.Source)
	q, err := logSQL.prepareAll(ctx, db, l.db)
	if err != nil || l.db.onPostgres {
		return q, err
	}
	return q, l.loadLastIDs(ctx, q)
}

// selectLastIDs reads the highest event id that was ever used, and the highest id of an existing delivery. Finished deliveries are
// deleted, so their ids may be reused after a restart.
var selectLastIDs = logSQL.addForSQLite(`SELECT
max(coalesce((SELECT max(id) FROM {events}), ''), coalesce((SELECT last FROM {forgotten}), ''), ` + lastErasedEvent + `),
coalesce((SELECT max(id) FROM {deliveries}), 0)`)

// loadLastIDs reads the highest stored ids of events and deliveries, so that new ids continue after them.
//
// It must run while the database opens. By the time of the first new event, the relay may have finished and deleted all stored
// deliveries. New delivery ids would then start too low, and the relay would ignore them.
func (l *Log) loadLastIDs(ctx context.Context, q preparedStatements) error {
	var event string
	if err := q[selectLastIDs].QueryRowContext(ctx).Scan(&event, &l.deliveries.lastID); err != nil {
		return fmt.Errorf("read the last ids of the event log: %w", err)
	}
	l.ids.sequence, l.reconcile.lastEventAtOpen = uuidSequence{}, event
	if event == "" {
		return nil
	}
	return wrapError(l.ids.sequence.continueAfter(event), "read the last ids of the event log")
}
