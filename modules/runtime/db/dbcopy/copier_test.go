package dbcopy_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/pg/presence"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/scheduler"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// schema has a table that refers to a later table, and rows that a migration inserts.
var schema = fstest.MapFS{"00001_orders.sql": {Data: []byte(`-- +goose Up
CREATE TABLE orders (id text PRIMARY KEY, paid boolean NOT NULL, picture bytea, weight double precision, total bigint NOT NULL);
CREATE TABLE lines (order_id text NOT NULL REFERENCES orders (id), n bigint NOT NULL, sku text, PRIMARY KEY (order_id, n));
CREATE TABLE currencies (name text PRIMARY KEY);
INSERT INTO currencies VALUES ('EUR');
`)}}

// module is the database of the module order, with its event log and its schedules.
type module struct {
	*eventlog.Log
	db  *moduledb.DB
	sql *moduledb.Queries[sqlconn.DBTX]
}

func newModule(name, dir string, server *moduledb.Server, migrations fs.FS) (m module, err error) {
	m.db, err = moduledb.New(moduledb.Params{Module: name, Dir: dir, Server: server, Migrations: migrations, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return m, err
	}
	m.Log = eventlog.New(m.db)
	m.sql = moduledb.Bind(m.db, func(_ context.Context, db sqlconn.DBTX) (sqlconn.DBTX, error) { return db, nil })
	_, err = scheduler.New(m.db, nil, slog.New(slog.DiscardHandler), time.Now)
	return m, err
}

// open opens the module's database until the test ends or it is closed.
func open(t testing.TB, dir string, server *moduledb.Server) module {
	t.Helper()
	return openWith(t, schema, dir, server)
}

// openWith is like open, for a module with other migrations.
func openWith(t testing.TB, migrations fs.FS, dir string, server *moduledb.Server) module {
	t.Helper()
	m, err := newModule("order", dir, server, migrations)
	require.NoError(t, err)
	require.NoError(t, m.db.Open(t.Context()))
	t.Cleanup(func() { m.close(t) })
	return m
}

func (m module) close(t testing.TB) {
	t.Helper()
	require.NoError(t, m.db.Close(context.WithoutCancel(t.Context())))
}

func (m module) write(t testing.TB, fn func(context.Context, sqlconn.DBTX) error) {
	t.Helper()
	require.NoError(t, m.sql.Write(t.Context(), fn))
}

// fill creates orders, receipts, timers, a schedule, and events in every state: delivered, open, waiting for a retry, and parked.
func (m module) fill(t *testing.T) {
	t.Helper()
	var told []model.Delivery
	m.write(t, func(ctx context.Context, db sqlconn.DBTX) error {
		for i := range 100 {
			id := fmt.Sprintf("order-%03d", i)
			var picture, weight any
			if i%3 == 0 {
				picture, weight = []byte{0, byte(i), 255}, float64(i)/7
			}
			if _, err := db.ExecContext(ctx, `INSERT INTO orders VALUES ($1, $2, $3, $4, $5)`, id, i%2 == 0, picture, weight, int64(i)<<40); err != nil {
				return err
			}
			if _, err := db.ExecContext(ctx, `INSERT INTO lines VALUES ($1, 1, $2), ($1, 2, NULL)`, id, "Büro ☕ \" '"); err != nil {
				return err
			}
			e := &model.Event{Topic: "order.created", Key: id, Version: 1, Schema: 1, Time: time.Now(), Data: []byte(`{"n":1}`)}
			if i == 7 {
				e.Data = nil
			}
			if err := m.Ports().Log.Append(ctx, e, []string{"mail", "stats"}, func(d []model.Delivery) { told = append(told, d...) }); err != nil {
				return err
			}
			if err := m.Ports().Timers.SetTimer(ctx, model.Timer{Topic: "order.late", Key: id, Due: time.Now(), Version: 1, Schema: 1, Data: []byte("x")}, func() {}); err != nil {
				return err
			}
		}
		_, err := db.ExecContext(ctx, `INSERT INTO schedules VALUES ('order.clean', ' @daily', 5, 3, 4, 'it failed')`)
		return err
	})
	var out []model.Outcome
	for i, d := range told {
		switch i % 5 {
		case 0:
			out = append(out, model.Outcome{ID: d.ID, State: model.Delivered})
		case 1:
			out = append(out, model.Outcome{ID: d.ID, State: model.Parked, Attempts: 9, Reason: "no"})
		case 2:
			out = append(out, model.Outcome{ID: d.ID, State: model.Retrying, Attempts: 2, Due: time.Now().Add(time.Hour), Reason: "away"})
		}
		ran, err := m.Ports().Inbox.HandleOne(t.Context(), model.Receipt{Event: d.EventID, Subscriber: "order." + d.Subscriber, Key: d.Key},
			func(context.Context) error { return nil })
		require.True(t, ran && err == nil, err)
	}
	require.NoError(t, m.Ports().Log.SaveOutcomes(t.Context(), out))
	_, err := m.Ports().CatchUp.RecordSubscription(t.Context(), "order.mail", "user.deleted")
	require.NoError(t, err)
}

// rows returns all rows of the module and its parts in an SQLite file, by table.
func rows(t *testing.T, path string) map[string][]string {
	t.Helper()
	found := make(map[string][]string)
	require.NoError(t, sqlite.View(t.Context(), path, "order", func(ctx context.Context, db sqlconn.DBTX) error {
		for _, table := range []string{"orders", "lines", "currencies", "events", "deliveries", "inbox", "timers", "schedules", "listening", "caught_up", "resumed", "dropped", "forgotten"} {
			var columns string
			if err := db.QueryRowContext(ctx, `SELECT group_concat('quote("' || name || '")', ' || '','' || ') FROM pragma_table_info($1)`, table).Scan(&columns); err != nil {
				return err
			}
			all, err := db.QueryContext(ctx, "SELECT "+columns+" AS row FROM "+table+" ORDER BY row")
			if err != nil {
				return err
			}
			for all.Next() {
				var row string
				if err := all.Scan(&row); err != nil {
					return err
				}
				found[table] = append(found[table], row)
			}
			if err := errors.Join(all.Err(), all.Close()); err != nil {
				return err
			}
		}
		return nil
	}))
	return found
}

// database returns a new PostgreSQL database without schemas.
func database(t testing.TB) *moduledb.Server {
	t.Helper()
	config, err := postgres.Parse(postgrestest.Database(t))
	require.NoError(t, err)
	return &moduledb.Server{Database: config, Writers: 2}
}

// copyFunc copies a module's data in one of the two directions.
type copyFunc func(*dbcopy.Copier, context.Context, string) (dbcopy.Result, error)

var (
	copyTableToPostgres copyFunc = (*dbcopy.Copier).CopyToPostgres
	toFiles             copyFunc = (*dbcopy.Copier).CopyToSQLite
)

// run runs the copy once. before may be nil.
func (c copyFunc) run(t testing.TB, dir string, server *moduledb.Server, before func(string) error) (r dbcopy.Result, err error) {
	t.Helper()
	return c.runWith(t, schema, dir, server, before)
}

// runWith is like run, for a module with other migrations.
func (c copyFunc) runWith(t testing.TB, migrations fs.FS, dir string, server *moduledb.Server, before func(string) error) (r dbcopy.Result, err error) {
	t.Helper()
	p := dbcopy.Params{DataDir: dir, Server: server.Database, Store: func(name, dir string, server *moduledb.Server) (*moduledb.DB, error) {
		m, err := newModule(name, dir, server, migrations)
		return m.db, err
	}}
	p.BeforeStep(before)
	m, err := dbcopy.NewCopier(p)
	require.NoError(t, err)
	defer func() { require.NoError(t, m.Close()) }()
	return c(m, t.Context(), "order")
}

func TestCopyToPostgresAndBack(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	m := open(t, dir, nil)
	m.fill(t)
	open1, err := m.Ports().Log.Open(t.Context(), 0, 1000)
	require.NoError(t, err)
	m.close(t)
	before := rows(t, filepath.Join(dir, "order.db"))
	require.Len(t, before["deliveries"], 160)

	r, err := copyTableToPostgres.run(t, dir, server, nil)
	require.NoError(t, err)
	require.Equal(t, m.db.StoreID(), r.StoreID)
	require.NoFileExists(t, filepath.Join(dir, "order.db"))
	require.Equal(t, before, rows(t, filepath.Join(r.Replaced, "order.db")), "what was copied is kept")
	hasCounter := make(map[string]int64)
	for _, table := range r.Tables {
		hasCounter[table.Name] = table.Rows
	}
	require.Equal(t, map[string]int64{"orders": 100, "lines": 200, "currencies": 1, "events": 100, "deliveries": 160, "inbox": 200, "timers": 100,
		"schedules": 1, "listening": 1, "caught_up": 0, "resumed": 0, "dropped": 0, "forgotten": 0, "holon_release": 0}, hasCounter)

	// A node that starts on SQLite must not create an empty store.
	alone, err := newModule("order", dir, nil, schema)
	require.NoError(t, err)
	var lost *store.LostStoreError
	require.ErrorAs(t, alone.db.Open(t.Context()), &lost)
	require.Equal(t, server.Database.Where(), lost.Server)

	m = open(t, dir, server)
	require.Equal(t, r.StoreID, m.db.StoreID())
	open2, err := m.Ports().Log.Open(t.Context(), 0, 1000)
	require.NoError(t, err)
	require.Equal(t, open1, open2)
	ofShard, _, err := m.Ports().Poller.Poll(t.Context(), model.Poll{Subscriber: "mail", Shards: []int64{model.ShardOf("order-001")}, Limit: 1000})
	require.NoError(t, err)
	require.NotEmpty(t, ofShard, "who has the shard of a key finds its deliveries")
	m.close(t)

	again, err := copyTableToPostgres.run(t, dir, server, nil)
	require.NoError(t, err)
	require.Equal(t, dbcopy.Result{Module: "order", StoreID: r.StoreID, Already: true}, again)

	back, err := toFiles.run(t, dir, server, nil)
	require.NoError(t, err)
	require.Equal(t, r.Tables, back.Tables)
	require.Equal(t, before, rows(t, filepath.Join(dir, "order.db")))
	require.NoDirExists(t, filepath.Join(dir, ".holon-copy"))

	// A node that starts on PostgreSQL finds no data there.
	shared, err := newModule("order", dir, server, schema)
	require.NoError(t, err)
	var none *pg.NoSchemaError
	require.ErrorAs(t, shared.db.Open(t.Context()), &none)
	require.Equal(t, back.Replaced, none.Replaced)

	again, err = toFiles.run(t, dir, server, nil)
	require.NoError(t, err)
	require.Equal(t, dbcopy.Result{Module: "order", StoreID: r.StoreID, Already: true}, again)
	require.Equal(t, r.StoreID, open(t, dir, nil).db.StoreID())
}

// New deliveries are ordered after the copied ones.
func TestNewDeliveries(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	m := open(t, dir, nil)
	m.fill(t)
	m.close(t)
	_, err := copyTableToPostgres.run(t, dir, server, nil)
	require.NoError(t, err)
	for _, where := range []*moduledb.Server{server, nil} {
		m = open(t, dir, where)
		last, err := m.Ports().Log.Open(t.Context(), 0, 1000)
		require.NoError(t, err)
		var told []model.Delivery
		m.write(t, func(ctx context.Context, _ sqlconn.DBTX) error {
			e := &model.Event{Topic: "order.created", Key: "order-001", Version: 2, Schema: 1, Time: time.Now(), Data: []byte("{}")}
			return m.Ports().Log.Append(ctx, e, []string{"mail"}, func(d []model.Delivery) { told = d })
		})
		require.Len(t, told, 1)
		require.Greater(t, told[0].ID, last[len(last)-1].ID)
		require.Greater(t, told[0].EventID, last[len(last)-1].EventID)
		m.close(t)
		if where != nil {
			_, err := toFiles.run(t, dir, server, nil)
			require.NoError(t, err)
		}
	}
}

// TestInterruptedCopy interrupts a copy at every step. The next copy always reaches the same result.
func TestInterruptedCopy(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	crash := errors.New("crash")
	dir, server := t.TempDir(), database(t)
	m := open(t, dir, nil)
	m.fill(t)
	m.close(t)
	want := rows(t, filepath.Join(dir, "order.db"))
	for _, direction := range []struct {
		copyFunc
		steps []string
	}{
		{copyTableToPostgres, []string{"fill deliveries", "fill orders", "commit order", "move away order"}},
		{toFiles, []string{"fill deliveries", "fill orders", "place order", "rename order"}},
	} {
		for _, at := range direction.steps {
			_, err := direction.run(t, dir, server, func(step string) error {
				if step == at {
					return crash
				}
				return nil
			})
			require.ErrorIs(t, err, crash, at)
			if at == "fill orders" { // a node must not use the half-filled copy
				shared, err := newModule("order", t.TempDir(), server, schema)
				require.NoError(t, err)
				if _, there := os.Stat(filepath.Join(dir, "order.db")); there == nil {
					var unfinished *pg.UnfinishedCopyError
					require.ErrorAs(t, shared.db.Open(t.Context()), &unfinished)
				}
			}
		}
		r, err := direction.run(t, dir, server, nil)
		require.NoError(t, err)
		require.True(t, r.Already, "the last crash came after the data was there")
		require.NotEmpty(t, r.Tables)
	}
	require.Equal(t, want, rows(t, filepath.Join(dir, "order.db")))
}

// A copy that is killed while it migrates the schema leaves its lease behind. That lease must not pass for a node's afterwards.
func TestLeaseOfAKilledCopy(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	open(t, dir, nil).close(t)
	crash := errors.New("crash")
	_, err := copyTableToPostgres.run(t, dir, server, func(string) error { return crash })
	require.ErrorIs(t, err, crash)
	db := server.Database.Open(postgres.SessionOptions{Schema: "order", Loose: true}, 1)
	defer func() { require.NoError(t, db.Close()) }()
	_, err = db.ExecContext(t.Context(), `INSERT INTO "order".holon_nodes VALUES ('killed copy+2+', '', '', now() + interval '50 seconds')`)
	require.NoError(t, err)

	_, err = copyTableToPostgres.run(t, dir, server, nil)
	require.NoError(t, err)
	nodes, err := presence.NodesUsingSchema(t.Context(), db, "order")
	require.NoError(t, err)
	require.Empty(t, nodes)
}

// PostgreSQL crashes in the middle of a copy, in both directions. When it is back, the same copy succeeds.
func TestServerDies(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir, postgresql := t.TempDir(), postgrestest.Start(t)
	config, err := postgres.Parse(postgresql.Database(t))
	require.NoError(t, err)
	server := &moduledb.Server{Database: config, Writers: 2}
	m := open(t, dir, nil)
	m.fill(t)
	m.close(t)
	want := rows(t, filepath.Join(dir, "order.db"))
	for _, direction := range []struct {
		copyFunc
		at string
	}{{copyTableToPostgres, "fill orders"}, {copyTableToPostgres, "commit order"}, {toFiles, "fill orders"}, {toFiles, "rename order"}} {
		_, err := direction.run(t, dir, server, func(step string) error {
			if step == direction.at {
				return postgresql.Kill()
			}
			return nil
		})
		require.Equal(t, postgres.Unavailable, postgres.KindOf(err), "%s: %v", direction.at, err)
		require.NoError(t, postgresql.Run())
		if direction.at != "fill orders" {
			_, err = direction.run(t, dir, server, nil)
			require.NoError(t, err)
		}
	}
	require.Equal(t, want, rows(t, filepath.Join(dir, "order.db")))
}

func TestRefusals(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	m := open(t, dir, nil)
	m.fill(t)
	_, err := copyTableToPostgres.run(t, dir, server, nil)
	var locked *disk.LockedError
	require.ErrorAs(t, err, &locked, "a node has the file")
	m.close(t)

	// Another store is on the server.
	other, exists := database(t), (*dbcopy.ExistsError)(nil)
	elsewhere := t.TempDir()
	open(t, elsewhere, nil).close(t)
	_, err = copyTableToPostgres.run(t, elsewhere, other, nil)
	require.NoError(t, err)
	_, err = copyTableToPostgres.run(t, dir, other, nil)
	require.ErrorAs(t, err, &exists)
	require.True(t, exists.Server)
	require.FileExists(t, filepath.Join(dir, "order.db"))

	// Another store is, or was, in the data dir.
	_, err = toFiles.run(t, dir, other, nil)
	require.ErrorAs(t, err, &exists)
	require.False(t, exists.Server)
	_, err = copyTableToPostgres.run(t, dir, server, nil)
	require.NoError(t, err)
	_, err = toFiles.run(t, dir, other, nil)
	require.ErrorAs(t, err, &exists)
}

// A copy detects a running node by its lease, or by its sessions if the node's release has no leases. It waits for a lease that is not
// renewed.
func TestRunningNode(t *testing.T) {
	testenv.Slow(t)
	if os.Getenv("HOLON_TEST_POOLER") != "" {
		t.Skip("skipped: it plays a node of an earlier release, which cannot be behind a pooler")
	}
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	open(t, dir, nil).close(t)
	_, err := copyTableToPostgres.run(t, dir, server, nil)
	require.NoError(t, err)
	m := open(t, dir, server)
	refused := func() {
		t.Helper()
		_, err := toFiles.run(t, dir, server, nil)
		var running *dbcopy.RunningError
		require.ErrorAs(t, err, &running)
		require.Equal(t, 1, running.Nodes)
	}
	refused()
	m.close(t)

	earlier := server.Database.Open(postgres.SessionOptions{Schema: "order", Name: "holon order n1", Loose: true}, 1)
	_, err = earlier.ExecContext(t.Context(), `INSERT INTO holon_nodes VALUES ('of a dump+2+', 'n2', '', now() + interval '1 hour')`)
	require.NoError(t, err)
	refused()
	_, err = earlier.ExecContext(t.Context(), `INSERT INTO holon_nodes VALUES ('killed+2+', 'n3', '', now() + interval '1 second')`)
	require.NoError(t, errors.Join(err, earlier.Close()))
	_, err = toFiles.run(t, dir, server, nil)
	require.NoError(t, err)
}

// After a crash both engines hold the same store, and then one of them is written to.
func TestOneSideChangesAfterACrash(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir, server := t.TempDir(), database(t)
	m := open(t, dir, nil)
	m.fill(t)
	m.close(t)
	crash := errors.New("crash")
	_, err := copyTableToPostgres.run(t, dir, server, func(step string) error {
		if step == "move away order" {
			return crash
		}
		return nil
	})
	require.ErrorIs(t, err, crash)
	m = open(t, dir, nil)
	m.write(t, func(ctx context.Context, db sqlconn.DBTX) error {
		_, err := db.ExecContext(ctx, `UPDATE orders SET total = total + 1 WHERE id = 'order-001'`)
		return err
	})
	m.close(t)
	for _, again := range []copyFunc{copyTableToPostgres, toFiles} {
		_, err = again.run(t, dir, server, nil)
		var differ *dbcopy.MismatchError
		require.ErrorAs(t, err, &differ)
		require.Equal(t, []string{"orders"}, differ.Tables)
	}
}

// A copy does not touch data that a later release has migrated.
func TestLaterRelease(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	later := maps.Clone(schema)
	later["00002_more.sql"] = &fstest.MapFile{Data: []byte("-- +goose Up\nALTER TABLE orders ADD COLUMN colour text;\n")}
	run := func(m module, err error) {
		t.Helper()
		require.NoError(t, err)
		require.NoError(t, m.db.Open(t.Context()))
		m.close(t)
	}
	dir, server := t.TempDir(), database(t)
	run(newModule("order", dir, nil, later))
	_, err := copyTableToPostgres.run(t, dir, server, nil)
	var newer *migrate.LaterSchemaError
	require.ErrorAs(t, err, &newer)
	require.Equal(t, [...]int64{2, 1}, [...]int64{newer.Has, newer.Knows})
	require.FileExists(t, filepath.Join(dir, "order.db"))

	dir = t.TempDir()
	open(t, dir, nil).close(t)
	_, err = copyTableToPostgres.run(t, dir, server, nil)
	require.NoError(t, err)
	run(newModule("order", dir, server, later))
	_, err = toFiles.run(t, dir, server, nil)
	require.ErrorAs(t, err, &newer)
	require.NoFileExists(t, filepath.Join(dir, "order.db"))
}
