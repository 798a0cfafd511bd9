package eventlog_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"modernc.org/sqlite"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
)

// logAge describes the database of a module that has run for long.
type logAge struct {
	// server is nil for SQLite.
	server *postgrestest.Server
	// hasOldSnapshot keeps the deleted rows, as a dump does. hasGenericPlans selects the plans that PostgreSQL may use from the sixth run on.
	hasOldSnapshot, hasGenericPlans bool
	// rows is the number of events, receipts and timers, and of the deleted rows of each kind. parked counts the parked deliveries.
	rows, parked int
}

// agedLog is an open log with a history.
type agedLog struct {
	module
	logAge
	t        *testing.T
	ports    *model.Ports
	arrivals *eventlog.Arrivals
	// began is the time of the oldest event. Each further event is a millisecond later.
	began time.Time
	// pagesRead returns how many pages the engine has read so far, from its cache or not.
	pagesRead func() int
	// exec runs SQL outside the module on PostgreSQL, so that its pages do not count.
	exec func(text string)
	// last holds what an operation's preparation has published.
	last []model.Delivery
}

// These are a key and a subscriber that the log has seen only at its beginning, and a key that every tenth event has.
const (
	rareKey, busyKey = "order-7", "busy"
	quietSubscriber  = "quiet.orders"
	// recentSubscriber has handled only the thousandth event from the end.
	recentSubscriber = "recent.orders"
)

func openAgedLog(t *testing.T, ctx context.Context, h logAge) *agedLog {
	t.Helper()
	l := &agedLog{logAge: h, t: t, began: time.Now().Add(-24 * time.Hour)}
	p := moduledb.Params{Module: "order", Migrations: schema, Log: slog.New(slog.DiscardHandler)}
	var address string
	if h.server != nil {
		address = h.server.Database(t)
		l.watchServer(address)
		p = oneConnectionParams(t, "order", address)
	}
	p.Dir = t.TempDir()
	if h.server == nil {
		createFileThatNeverShrinks(t, filepath.Join(p.Dir, "order.db"))
		l.watchFile(p.Dir)
	}
	l.module = moduleWith(t, p)
	l.ports, l.arrivals = l.Ports(), eventlog.NewArrivals(l.db, l.Log)
	require.NoError(t, l.db.Open(ctx))
	t.Cleanup(func() { require.NoError(t, l.db.Close(context.WithoutCancel(ctx))) })
	l.insertHistory()
	if h.server == nil { // the log reads its last ids as it opens
		require.NoError(t, l.db.Close(ctx))
		l.module = moduleWith(t, p)
		l.watchFile(p.Dir)
		l.ports, l.arrivals = l.Ports(), eventlog.NewArrivals(l.db, l.Log)
		require.NoError(t, l.db.Open(ctx))
		require.NoError(t, eventlog.UpdateKeyTable(ctx, l.Log))
		return l
	}
	if h.hasOldSnapshot {
		connect(t, address).exec(`BEGIN ISOLATION LEVEL REPEATABLE READ`, `SELECT 1`)
	}
	l.insertAndDeleteFinishedWork()
	l.exec(`VACUUM ANALYZE events, deliveries, inbox, timers, holon_claims, holon_staged, holon_inlet_receipts`)
	return l
}

// createFileThatNeverShrinks creates an empty SQLite file without auto_vacuum. A module's usual file shrinks in the background after many
// deletions, and those pages would count for the operation that happens to run.
func createFileThatNeverShrinks(t *testing.T, path string) {
	t.Helper()
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "PRAGMA auto_vacuum = NONE; VACUUM")
	require.NoError(t, err)
	require.NoError(t, db.Close())
}

// watchServer counts the pages of the log's statements. It leaves out what runs in the background: the renewal of the node's lease on
// the schema, and the check of predicate locks during a slow transaction, which has the column snapshot_age.
func (l *agedLog) watchServer(address string) {
	db := connect(l.t, address)
	conn := db.conn
	l.exec = func(text string) { db.exec(text) }
	l.exec(`CREATE EXTENSION pg_stat_statements; SET pg_stat_statements.track = none; SET search_path = "order", public`)
	if l.hasGenericPlans {
		l.exec(`ALTER DATABASE ` + conn.Config().Database + ` SET plan_cache_mode = force_generic_plan`)
	}
	l.pagesRead = func() (pages int) {
		require.NoError(l.t, conn.QueryRow(l.t.Context(), `SELECT sum(shared_blks_hit + shared_blks_read)::bigint FROM pg_stat_statements
			WHERE dbid = (SELECT oid FROM pg_database WHERE datname = current_database()) AND query !~ 'holon_nodes|holon_needs|snapshot_age'`).Scan(&pages))
		return pages
	}
}

// fileConnections has the connections to the files in each watched folder. The driver's hook cannot be removed, so there is only one.
var fileConnections struct {
	sync.Mutex
	byFolder map[string][]sqlite.DBStatus
}

func init() {
	fileConnections.byFolder = make(map[string][]sqlite.DBStatus)
	sqlite.RegisterConnectionHook(func(conn sqlite.ExecQuerierContext, dsn string) error {
		fileConnections.Lock()
		defer fileConnections.Unlock()
		for folder, conns := range fileConnections.byFolder {
			if strings.Contains(dsn, folder+"/") {
				fileConnections.byFolder[folder] = append(conns, conn.(sqlite.DBStatus))
			}
		}
		return nil
	})
}

// watchFile counts the pages of the connections that are opened from now on.
func (l *agedLog) watchFile(folder string) {
	fileConnections.Lock()
	defer fileConnections.Unlock()
	fileConnections.byFolder[folder] = nil
	l.exec = func(text string) { require.NoError(l.t, l.module.exec(l.t.Context(), text), text) }
	l.pagesRead = func() (pages int) {
		fileConnections.Lock()
		defer fileConnections.Unlock()
		for _, conn := range fileConnections.byFolder[folder] {
			if !conn.(driver.Validator).IsValid() { // it was closed during the start
				continue
			}
			for _, counter := range []sqlite.DBStatusOp{sqlite.DBStatusCacheHit, sqlite.DBStatusCacheMiss} {
				n, _, err := conn.Status(counter, false)
				require.NoError(l.t, err)
				pages += n
			}
		}
		return pages
	}
}

// insert runs an INSERT … SELECT on the numbers i from 1 to count. In it, {id} is the id of an event at i milliseconds after began.
func (l *agedLog) insert(count int, began time.Time, text string) {
	id := fmt.Sprintf(`printf('%%08x-%%04x-7000-8000-000000000000', (%[1]d + i) >> 16, (%[1]d + i) & 65535)`, began.UnixMilli())
	if l.server != nil {
		id = fmt.Sprintf(`(lpad(to_hex(%d + i), 12, '0') || '70008000000000000000')::uuid::text`, began.UnixMilli())
	}
	text = strings.NewReplacer("{id}", id, "{time}", fmt.Sprintf("(%d + i * 1000)", began.UnixMicro())).Replace(text)
	l.exec(fmt.Sprintf(`WITH RECURSIVE numbers (i) AS (SELECT CAST(1 AS bigint) UNION ALL SELECT i + 1 FROM numbers WHERE i < %d) %s FROM numbers`, count, text))
}

const insertEvents = `INSERT INTO events (id, topic, key, version, schema, time, trace, cause, subscribers, data)
	SELECT {id}, '` + created + `', CASE WHEN i % 10 = 0 THEN '` + busyKey + `' ELSE 'order-' || i END, 1, 1, {time}, '', '', '` + mailer + `', '{"n":1}'`

// insertDeliveries adds deliveries for the first events from began on.
func (l *agedLog) insertDeliveries(count int, began time.Time, parked int) {
	id, shard, zero := `i`, ``, ``
	if l.server != nil {
		id, shard, zero = `nextval('delivery_ids')`, `, shard`, `, 0`
	}
	l.insert(count, began, fmt.Sprintf(`INSERT INTO deliveries (id, event, subscriber, key, replay, attempts, due, parked, reason%s)
		SELECT %s, {id}, '%s', 'order-' || i, '', 0, 0, %d, 'no'%s`, shard, id, mailer, parked, zero))
}

// insertTimers adds timers that are due at one instant.
func (l *agedLog) insertTimers(count int, topic string, due time.Time) {
	l.insert(count, l.began, fmt.Sprintf(`INSERT INTO timers (id, topic, key, due, version, schema, data)
		SELECT {id}, '%s', 'order-' || i, %d, 1, 1, '{}'`, topic, due.UnixMicro()))
}

// insertHistory adds the rows that stay. The parked deliveries belong to older events than the others.
func (l *agedLog) insertHistory() {
	l.insert(l.parked, l.began.Add(-time.Hour), insertEvents)
	l.insertDeliveries(l.parked, l.began.Add(-time.Hour), 1)
	l.insert(l.rows, l.began, insertEvents)
	l.insert(l.rows, l.began, `INSERT INTO inbox (event, subscriber, replay, handled_at, key)
		SELECT {id}, CASE i WHEN 1 THEN '`+quietSubscriber+`' WHEN `+fmt.Sprint(l.rows-1000)+` THEN '`+recentSubscriber+`'
			ELSE '`+counter+`' END, '', {time}, 'order-' || i`)
	l.insert(l.rows, l.began, `INSERT INTO holon_inlet_receipts (inlet, source, id, stored_at) SELECT 'hook', '', {id}, {time}`)
	l.insertTimers(l.rows, "order.renewed", l.began.AddDate(1, 0, 0))
}

// insertAndDeleteFinishedWork leaves the deleted rows of deliveries, claims, staged events, fired timers and canceled timers.
func (l *agedLog) insertAndDeleteFinishedWork() {
	l.insertDeliveries(l.rows, l.began, 0)
	l.insert(l.rows, l.began, `INSERT INTO holon_staged (id, topic, key, version, schema, time, trace, cause, data)
		SELECT {id}, '`+created+`', 'order-' || i, 1, 1, {time}, '', '', '{}'`)
	l.insertTimers(l.rows, "order.fired", l.began)
	l.insertTimers(l.rows, "order.canceled", l.began.AddDate(2, 0, 0))
	l.insert(l.rows, l.began, `INSERT INTO holon_claims (event, subscriber, replay, holder, until) SELECT {id}, '`+counter+`', '', 'a', now()`)
	l.exec(`DELETE FROM holon_claims; DELETE FROM deliveries WHERE parked = 0; DELETE FROM holon_staged; DELETE FROM timers WHERE topic <> 'order.renewed'`)
}

// settleDown does what a running node does within a few seconds.
func (l *agedLog) settleDown(ctx context.Context) {
	for i := 0; l.server != nil && i < 3; i++ {
		l.heartbeat(ctx)
	}
	l.need(l.ports.Log.Backlog(ctx))
}

func (l *agedLog) heartbeat(ctx context.Context) {
	l.need(l.ports.Poller.Heartbeat(ctx, "a", time.Minute))
}

// need requires that the last result of a call, its error, is nil.
func (l *agedLog) need(results ...any) {
	l.t.Helper()
	err, _ := results[len(results)-1].(error)
	require.NoError(l.t, err)
}

// idAt returns an id before that of the ith event. A negative i counts from the end of the history.
func (l *agedLog) idAt(i int) string { return eventlog.MinIDAt(l.timeAt(i)) }

func (l *agedLog) timeAt(i int) time.Time {
	if i < 0 {
		i += l.rows
	}
	return l.began.Add(time.Duration(i) * time.Millisecond)
}
