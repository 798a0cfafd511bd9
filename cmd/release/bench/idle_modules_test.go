package bench

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/cmd"
	"holon/modules"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
)

// BenchmarkIdleModules counts all statements that the server logs for an idle node with 50 modules. It counts for a minute, which is the
// interval of the slower checks.
func BenchmarkIdleModules(b *testing.B) {
	run := func(name string, newRoute routeFactory) {
		b.Run("modules=50/"+name, func(b *testing.B) {
			pg := startPostgres(b, "logging_collector=on", "log_statement=all", "log_rotation_size=0")
			reportMedians(b, 1, func() figures {
				return withOwnCleanups(b, func(t testing.TB) figures {
					startRingOfModules(t, newRoute(t, pg.newDatabase(t).address).address, 50)
					<-time.After(6 * time.Second) // the polls after an event slow down
					before, began := pg.countLoggedStatements(t), time.Now()
					<-time.After(loadDuration(t, 60))
					seconds := time.Since(began).Seconds()
					return figures{"statements/s/node": (pg.countLoggedStatements(t) - before) / seconds}
				})
			}, "statements/s/node")
		})
	}
	run("loopback", loopbackRoute)
	run("pgbouncer", pgBouncerRoute)
}

type ringEvent struct{ Key string }

type ringService struct{ db *sql.DB }

func (s *ringService) handle(ctx context.Context, e ringEvent) error {
	_, err := s.db.ExecContext(ctx, `INSERT INTO items (id) VALUES ($1)`, e.Key)
	return err
}

// startRingOfModules starts a node in this process. Each module has a table, a topic, and a subscriber to the next module's topic. It
// returns when each has handled one event.
func startRingOfModules(t testing.TB, address string, count int) {
	migrations := fstest.MapFS{"migrations/00001_items.sql": {Data: []byte("-- +holon portable\n-- +goose Up\nCREATE TABLE items (id text PRIMARY KEY);\n")}}
	topic := func(i int) contract.Topic[ringEvent] {
		return contract.Topic[ringEvent]{Name: fmt.Sprintf("m%d.made", i%count), Schema: 1, Key: func(e ringEvent) string { return e.Key }}
	}
	all, dbs, outboxes := make([]modules.Module, count), make([]*sql.DB, count), make([]*events.Outbox, count)
	for i := range all {
		all[i] = modules.New(contract.Contract{Module: fmt.Sprint("m", i), Major: 1, Topics: []contract.AnyTopic{topic(i)}},
			func(db *sql.DB) *ringService { return &ringService{db} },
			modules.Database(migrations), modules.On(topic(i+1), (*ringService).handle), fx.Populate(&dbs[i], &outboxes[i]))
	}
	node, err := cmd.Program{Name: "ring", Modules: all}.Start(context.WithoutCancel(t.Context()), cmd.StartOptions{
		Log: slog.New(slog.DiscardHandler), Settings: map[string]string{"name": "bench", "database": address, "data.dir": t.TempDir(),
			"admin.addr": "127.0.0.1:0", "node.addr": "127.0.0.1:0", "gossip.addr": "127.0.0.1:0"},
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, node.Stop()) })
	for i, db := range dbs {
		require.NoError(t, storage.Transact(t.Context(), db, func(ctx context.Context) error {
			return outboxes[i].Publish(ctx, topic(i).Fact(ringEvent{"first"}))
		}))
	}
	for _, db := range dbs {
		await(t, "the events", time.Minute, func() bool { return queryNumber(t, db, `SELECT count(*) FROM items`) == 1 })
	}
}
