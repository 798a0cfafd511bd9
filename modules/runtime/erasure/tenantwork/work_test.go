package tenantwork_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/erasure/tenantwork"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/testkit/testenv"
)

func TestDeleteLeavesNothingOfTheTenant(t *testing.T) {
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		dir := modulestest.Dir(t.TempDir())
		p := newProgram().start(t, mode, dir)
		for _, id := range []string{kept, gone} { // the log ends with the erased tenant
			_, _, err := p.order(as(t, id), id)
			require.NoError(t, err)
			p.Feed(t, paid, "early "+id[:1], note{"not started", id})
			p.Advance(t, time.Second)
		}
		p.takeEffects()
		want := []string{
			"deliveries", "events", "holon_claims", "holon_flow_runs", "holon_flow_runs_pages", "inbox", "stored_replies", "timers",
		}
		require.Equal(t, want, tablesOf(p.rowsWith(t, gone, &p.source, &p.sink)))
		rowsOfOther := p.rowsWith(t, kept, &p.source, &p.sink)

		for range 2 {
			p.source.erase(t, gone)
			p.sink.erase(t, gone)
			require.Empty(t, p.rowsWith(t, gone, &p.source, &p.sink))
			require.Equal(t, rowsOfOther, p.rowsWith(t, kept, &p.source, &p.sink))
		}
		p.Advance(t, 2*time.Hour)
		require.Equal(t, map[string]int{"due " + kept: 1}, p.takeEffects())
		p.Stop()

		p.start(t, mode, dir)
		_, _, err := p.order(as(t, gone), gone)
		requireErased(t, err)
		reply, isRepeat, err := p.order(as(t, kept), kept)
		require.NoError(t, err)
		require.True(t, isRepeat)
		require.Equal(t, "the address at "+kept, reply)
		for _, id := range []string{gone, kept} {
			p.Feed(t, paid, "payment "+id[:1], note{"1001", id})
		}
		p.Advance(t, 9*time.Hour)
		require.Equal(t, map[string]int{"paused " + kept: 1, "shipped " + kept: 1, "schedule " + kept: 1}, p.takeEffects())
		require.Empty(t, p.rowsWith(t, gone, &p.source, &p.sink))
		require.Empty(t, p.warnings())
	})
}

func TestDeleteFromAFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	p := newProgram().start(t, modulestest.InProcess, modulestest.Dir(dir))
	for _, id := range []string{kept, gone} {
		_, _, err := p.order(as(t, id), id)
		require.NoError(t, err)
		p.Advance(t, time.Second)
	}
	_, err := p.Events().Drop(t.Context(), model.Filter{State: model.Parked})
	require.NoError(t, err)
	p.Restart(t, "source") // a start indexes the keys of the events
	count := func(table string) int { return len(queryRows(t, p.source.db, `SELECT 1 FROM `+table)) }
	require.Eventually(t, func() bool { return count("holon_event_keys") == count("events") }, time.Minute, 10*time.Millisecond)
	last, err := eventlog.LastEventID(t.Context(), p.source.db)
	require.NoError(t, err)
	require.Equal(t, 2, count("dropped"))

	p.source.erase(t, gone)
	p.sink.erase(t, gone)
	require.Equal(t, 1, count("dropped WHERE subscriber <> '#erased'"))
	require.Equal(t, count("events"), count("holon_event_keys"))
	require.Zero(t, count("events WHERE id = '"+last+"'"))
	stillLast, err := eventlog.LastEventID(t.Context(), p.source.db)
	require.NoError(t, err)
	require.Equal(t, last, stillLast)

	p.Restart(t, "source")
	require.Equal(t, []string{last}, queryRows(t, p.source.db, `SELECT max(after) FROM resumed`), "new IDs continue after this one")
	p.Stop()
	for _, name := range []string{"source.db", "sink.db"} {
		file, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		require.Contains(t, string(file), kept)
		require.Zero(t, strings.Count(string(file), gone), "the free space of %s", name)
	}
}

func TestDeleteFromTheModulesOwnTableOfReplies(t *testing.T) {
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		const up = `-- +goose Up
CREATE TABLE answers (subject text NOT NULL, operation text NOT NULL, key text NOT NULL, fingerprint bytea NOT NULL, answer text NOT NULL,
	created_at bigint NOT NULL, PRIMARY KEY (subject, operation, key));
`
		var m module
		var replies *idempotency.Store
		modulestest.Start(t, mode, []modules.Module{modules.New(contract.Contract{Module: "source", Major: 1},
			modules.Tenant(tenant), modules.Database(fstest.MapFS{"1_answers.sql": {Data: []byte(up)}}), modules.SharedTables("answers"),
			modules.ReplyTable("answers"), fx.Populate(&m.work, &m.db, &replies))})
		for _, id := range []string{gone, kept} {
			_, _, err := idempotency.Do(as(t, id), replies, "source.order", contract.Once{Key: "k"}, func(context.Context) (string, error) {
				return id, nil
			})
			require.NoError(t, err)
		}
		m.erase(t, gone)
		left := queryRows(t, m.db, `SELECT answer FROM answers`)
		require.Len(t, left, 1)
		require.Contains(t, left[0], kept)
	})
}

func TestDeleteOfMoreRowsThanOneRead(t *testing.T) {
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		p := newProgram().start(t, mode)
		const timersOfEach = 1100
		for _, id := range []string{gone, kept} {
			require.NoError(t, storage.Transact(as(t, id), p.source.db, func(ctx context.Context) error {
				for i := range timersOfEach {
					require.NoError(t, p.source.outbox.PublishAt(ctx, time.Now().Add(time.Hour), due.Fact(note{fmt.Sprint(i), id})))
				}
				return nil
			}))
		}
		p.source.erase(t, gone)
		require.Empty(t, p.rowsWith(t, gone, &p.source))
		require.Len(t, p.rowsWith(t, kept, &p.source), timersOfEach)
		require.ErrorContains(t, p.source.work.Delete(t.Context(), ""), "no tenant of this program can have that ID")
	})
}

func TestClosedTenantIsRefused(t *testing.T) {
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		p := newProgram().start(t, mode)
		ctx := as(t, gone)
		db := p.source.db
		_, _, err := p.order(ctx, gone)
		require.NoError(t, err)
		p.Advance(t, time.Second)
		var open []*sql.Tx
		for _, isReadOnly := range []bool{true, false} {
			tx, err := db.BeginTx(ctx, &sql.TxOptions{ReadOnly: isReadOnly})
			require.NoError(t, err)
			open = append(open, tx)
		}
		p.source.close(gone)
		for _, tx := range open {
			_, err := tx.ExecContext(t.Context(), `SELECT 1`)
			requireErased(t, err)
			require.NoError(t, tx.Rollback())
		}

		var one int
		tally := storage.NewTally(func() int { return 0 }, func(context.Context, int) error { return nil })
		n := note{"1001", gone}
		for name, use := range map[string]func(context.Context) error{
			"read":    func(ctx context.Context) error { return db.QueryRowContext(ctx, `SELECT 1`).Scan(&one) },
			"publish": func(ctx context.Context) error { return p.source.outbox.Publish(ctx, sent.Fact(n)) },
			"timer":   func(ctx context.Context) error { return p.source.outbox.PublishAt(ctx, time.Now(), due.Fact(n)) },
			"run":     func(ctx context.Context) error { return errorOf(collect.Start(ctx, p.runs, note{"new", gone})) },
			"state":   func(ctx context.Context) error { return errorOf(collect.State(ctx, p.runs, n.Key)) },
			"tally":   func(ctx context.Context) error { return errorOf(tally.Within(ctx)) },
		} {
			t.Log(name, "in a transaction for all tenants")
			requireErased(t, storage.Transact(tenant.All(t.Context()), db, func(ctx context.Context) error {
				ctx, err := tenant.With(ctx, gone)
				require.NoError(t, err)
				return use(ctx)
			}))
		}
		requireErased(t, db.QueryRowContext(ctx, `SELECT 1`).Scan(&one))
		_, _, err = p.order(ctx, gone)
		requireErased(t, err)

		exempt := tenantwork.Exempt(ctx)
		require.NoError(t, db.QueryRowContext(exempt, `SELECT 1`).Scan(&one))
		tx, err := db.BeginTx(exempt, nil)
		require.NoError(t, err)
		require.NoError(t, tx.QueryRowContext(t.Context(), `SELECT 1`).Scan(&one))
		require.NoError(t, tx.Commit())
		requireErased(t, p.source.publish(exempt, sent.Fact(n)))
		require.NoError(t, p.source.publish(as(t, kept), sent.Fact(n)))
	})
}

func errorOf[T any](_ T, err error) error { return err }

func TestSubscriberDropsLateWork(t *testing.T) {
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		p := newProgram().start(t, mode)
		p.sink.erase(t, gone)
		p.shared.erase(t, gone)
		n := note{"1001", gone}
		require.NoError(t, p.source.publish(as(t, gone), sent.Fact(n), due.Fact(n), refused.Fact(n), paused.Fact(n)))
		require.NoError(t, p.shared.publish(as(t, kept), named.Fact(n)))
		require.NoError(t, p.shared.publish(as(t, gone), named.Fact(note{"1001", kept}), forAll.Fact(n)))
		p.Advance(t, 6*time.Hour)
		require.Equal(t, map[string]int{"named " + kept: 1, "for all " + gone: 1}, p.takeEffects())
		require.Empty(t, p.rowsWith(t, gone, &p.sink))
		requireNoDeliveries(t, p)
		require.Empty(t, p.warnings())
	})
}

func TestPublisherDropsWaitingWork(t *testing.T) {
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		p := newProgram().start(t, mode)
		_, _, err := p.order(as(t, gone), gone)
		require.NoError(t, err)
		p.Advance(t, time.Second)
		p.takeEffects()
		p.source.close(gone)
		p.Advance(t, 48*time.Hour)
		require.Equal(t, map[string]int{"schedule " + kept: 6}, p.takeEffects())
	})
}

func requireNoDeliveries(t *testing.T, p *program) {
	t.Helper()
	for _, state := range []model.State{model.Waiting, model.Retrying, model.Parked} {
		entries, err := p.Events().List(t.Context(), model.Filter{State: state})
		require.NoError(t, err)
		require.Empty(t, entries)
	}
}

func TestStagedEvents(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	p := newProgram().start(t, modulestest.InProcess.OnPostgres())
	own, err := sql.Open("pgx", p.Database)
	require.NoError(t, err)
	defer own.Close()
	p.stage.close(gone)
	tx, err := own.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	for _, id := range []string{gone, kept} {
		require.NoError(t, events.PublishIn(as(t, id), tx, staged.Fact(note{"1001", id})))
		ofLaterRelease := contract.Topic[note]{Name: "stage.unknown", Schema: 1, Key: keyOf, Staged: true}
		require.NoError(t, events.PublishIn(as(t, id), tx, ofLaterRelease.Fact(note{"1002", id})))
	}
	require.NoError(t, tx.Commit())
	require.Eventually(t, func() bool { return p.takeEffects()["staged "+kept] == 1 }, time.Minute, 10*time.Millisecond)
	require.Equal(t, []string{"holon_staged"}, tablesOf(p.rowsWith(t, gone, &p.stage)))

	p.stage.erase(t, gone)
	require.Empty(t, p.rowsWith(t, gone, &p.stage))
	require.Equal(t, []string{"events", "holon_staged"}, tablesOf(slices.DeleteFunc(p.rowsWith(t, kept, &p.stage), isDelivery)))
}

func isDelivery(row string) bool { return strings.HasPrefix(row, "deliveries") }

// blocker holds the work of each tenant that calls block, until that tenant is released.
type blocker struct {
	began    chan string
	released map[string]chan struct{}
}

func newBlocker() blocker {
	return blocker{began: make(chan string, 2), released: map[string]chan struct{}{gone: make(chan struct{}), kept: make(chan struct{})}}
}

func (b blocker) block(ctx context.Context, n note) error {
	b.began <- n.Of
	<-b.released[n.Of]
	return errors.Join(ctx.Err(), errors.New("a failure at "+n.Of))
}

func TestAwaitIdleWaitsOnlyForTheTenant(t *testing.T) {
	for name, tc := range map[string]func(*program, blocker) (runs *module, begin func(context.Context, note) error){
		"step": func(p *program, b blocker) (*module, func(context.Context, note) error) {
			p.inStep = b.block
			return &p.source, func(ctx context.Context, n note) error {
				return storage.Transact(ctx, p.source.db, func(ctx context.Context) error { return errorOf(collect.Start(ctx, p.runs, n)) })
			}
		},
		"job": func(p *program, b blocker) (*module, func(context.Context, note) error) {
			p.inJob = b.block
			return &p.sink, func(ctx context.Context, n note) error { return p.source.publish(ctx, refused.Fact(n)) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
				p := newProgram()
				b := newBlocker()
				m, begin := tc(p, b)
				p.start(t, mode)
				defer close(b.released[kept])
				for _, id := range []string{gone, kept} {
					require.NoError(t, begin(as(t, id), note{"1001", id}))
					require.Equal(t, id, <-b.began)
				}
				m.close(gone)
				ended, cancel := context.WithCancel(t.Context())
				cancel()
				require.ErrorIs(t, m.work.AwaitIdle(ended, gone), context.Canceled)

				close(b.released[gone])
				m.erase(t, gone)
				require.Empty(t, p.rowsWith(t, gone, m))
				require.Empty(t, p.takeEffects())
				require.NotContains(t, p.log.String(), gone)
			})
		})
	}
}

// TestErasureIsNoRestore restarts the program while only one of two modules has erased the tenant. A start compares each subscriber that
// has modules.Forget with its publisher.
func TestErasureIsNoRestore(t *testing.T) {
	for name, erased := range map[string]func(*program) *module{
		"publisher":  func(p *program) *module { return &p.source },
		"subscriber": func(p *program) *module { return &p.sink },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := modulestest.Dir(t.TempDir())
			p := newProgram().start(t, modulestest.InProcess, dir)
			for _, id := range []string{gone, kept, gone} {
				require.NoError(t, p.source.publish(as(t, id), sent.Fact(note{"1001", id})))
			}
			p.AwaitEvents(t)
			erased(p).erase(t, gone)
			require.NoError(t, p.shared.publish(as(t, kept), named.Fact(note{"1001", gone})))
			p.AwaitEvents(t)
			p.takeEffects()
			p.Stop()

			p.start(t, modulestest.InProcess, dir)
			for _, id := range []string{gone, kept} { // a relay sends when its comparison has ended, or after a second
				require.NoError(t, p.shared.publish(as(t, id), named.Fact(note{"1002", kept})))
			}
			require.NoError(t, p.source.publish(as(t, kept), sent.Fact(note{"1001", kept})))
			p.AwaitEvents(t)
			require.Equal(t, map[string]int{"sent " + kept: 1, "named " + kept: 2}, p.takeEffects())
			require.Empty(t, p.warnings())
		})
	}
}

func TestWorkFromBeforeTheDeclaration(t *testing.T) {
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		const first = "first-clinic"
		dir := modulestest.Dir(t.TempDir())
		p := newProgram()
		p.declaration = nil
		p.start(t, mode, dir)
		for id, ctx := range map[string]context.Context{gone: as(t, gone), kept: as(t, kept), first: t.Context()} {
			once := contract.Once{Key: id[:1]}
			_, _, err := idempotency.Do(ctx, p.replies, "source.send", once, func(ctx context.Context) (string, error) {
				return id, p.source.outbox.Publish(ctx, sent.Fact(note{"1001", id}))
			})
			require.NoError(t, err)
		}
		p.Advance(t, time.Second)
		p.Stop()

		p.declaration = modules.FirstTenant(tenant, first)
		p.start(t, mode, dir)
		require.NoError(t, p.source.publish(tenant.None(t.Context()), sent.Fact(note{"1001", "nobody"})))
		tablesWith := func(id string) []string {
			return slices.DeleteFunc(tablesOf(p.rowsWith(t, id, &p.source)), func(table string) bool { return table == "holon_release" })
		}
		for _, id := range []string{gone, first} {
			require.Equal(t, []string{"events", "stored_replies"}, tablesWith(id))
			p.source.erase(t, id)
			require.Empty(t, tablesWith(id))
		}
		require.Equal(t, []string{"events", "stored_replies"}, tablesWith(kept))
		require.Equal(t, []string{"events"}, tablesWith("nobody"))
	})
}

// TestErasedEventFromBeforeTheDeclarationIsNotLost has a receipt whose key does not show that it is the erased tenant's.
func TestErasedEventFromBeforeTheDeclarationIsNotLost(t *testing.T) {
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		dir := modulestest.Dir(t.TempDir())
		p := newProgram()
		p.declaration = nil
		p.start(t, mode, dir)
		require.NoError(t, p.source.publish(t.Context(), sent.Fact(note{"1001", gone})))
		p.Advance(t, time.Second)
		p.Stop()

		p.declaration = modules.FirstTenant(tenant, gone)
		p.start(t, mode, dir)
		p.source.erase(t, gone)
		p.sink.erase(t, gone)
		p.takeEffects()
		p.Stop()

		p.start(t, mode, dir)
		require.NoError(t, p.source.publish(as(t, kept), sent.Fact(note{"1001", kept}))) // it is sent after the comparison
		p.AwaitEvents(t)
		require.Equal(t, map[string]int{"sent " + kept: 1}, p.takeEffects())
		require.Empty(t, p.warnings())

		const selectErased = `SELECT event FROM dropped`
		require.Len(t, queryRows(t, p.source.db, selectErased), 1)
		_, err := p.source.events.Ports().Log.Forget(t.Context(), time.Now().Add(time.Hour), 100)
		require.NoError(t, err)
		require.Empty(t, queryRows(t, p.source.db, selectErased))
	})
}

func TestOwnErasedEventIsNotAheadOfABackup(t *testing.T) {
	t.Parallel()
	p := newProgram()
	own := p.source.declare("source", []contract.AnyTopic{sent}, p.declaration, modules.Subscribe(contract.Subscriber{Name: "source.own"},
		modules.On(sent, p.handle("own"))))
	node := modulestest.Start(t, modulestest.InProcess, []modules.Module{own})
	require.NoError(t, p.source.publish(as(t, gone), sent.Fact(note{"1001", gone})))
	node.AwaitEvents(t)
	require.Equal(t, []string{"source.own"}, queryRows(t, p.source.db, `SELECT subscriber FROM inbox`))
	p.source.erase(t, gone)

	count, err := eventlog.HandledAfter(tenant.All(t.Context()), p.source.db, "source.own", "")
	require.NoError(t, err)
	require.Zero(t, count)
}

func TestCloseEndsTheFeedsOfTheTenant(t *testing.T) {
	t.Parallel()
	p := newProgram().start(t, modulestest.Wire)
	follow := func(id string) iter.Seq[note] { return p.feed.Follow(tenancy.Name(tenant.Name).Mark(as(t, id))) }
	ofGone := follow(gone)
	ofKept := follow(kept)
	p.source.close(gone)
	require.Empty(t, slices.Collect(ofGone))

	n := note{"1001", kept}
	require.NoError(t, p.source.publish(as(t, kept), sent.Fact(n)))
	next, stop := iter.Pull(ofKept)
	defer stop()
	got, _ := next()
	require.Equal(t, n, got)
}
