package eventlog_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// threeModules is a node with the modules a, b and order, in that order, on one connection pool.
type threeModules struct {
	psql
	address string
	link    *postgrestest.Link
	params  moduledb.Params
	modules []module
}

// openThreeModules connects through PgBouncer if pooled is set.
func openThreeModules(t *testing.T, pooled bool) *threeModules {
	t.Helper()
	address := postgrestest.Database(t)
	n := &threeModules{psql: connect(t, address), address: address}
	if pooled {
		address = postgrestest.Pooler(t, address, "transaction")
	}
	n.link = postgrestest.StartLink(t, address, 0)
	n.params = databaseParams(t, "order", n.link.Address)
	for _, n.params.Module = range []string{"a", "b", "order"} {
		n.modules = append(n.modules, openShared(t, n.params))
	}
	return n
}

// lastWriter returns the transaction that has last written to a table, or 0.
func (p psql) lastWriter(schema, table string) (id int64) {
	p.t.Helper()
	require.NoError(p.t, p.conn.QueryRow(p.t.Context(), fmt.Sprintf(`SELECT coalesce(max(xmin::text::bigint), 0) FROM %q.%s`, schema, table)).Scan(&id))
	return id
}

// awaitJointRenewal waits until one new transaction has renewed the leases of the module a and of another module.
func (p psql) awaitJointRenewal(table, other string) {
	p.t.Helper()
	before := p.lastWriter("a", table)
	require.Eventually(p.t, func() bool {
		id := p.lastWriter("a", table)
		return id != before && id == p.lastWriter(other, table)
	}, time.Minute, 20*time.Millisecond, "%s of a and %s", table, other)
}

// callAtOnce calls work for all modules at once, as their loops do at a tick.
func callAtOnce[T any](ctx context.Context, modules []module, work func(module, context.Context) (T, error)) ([]T, []error) {
	results, errs := make([]T, len(modules)), make([]error, len(modules))
	var all sync.WaitGroup
	for i, m := range modules {
		all.Go(func() { results[i], errs[i] = work(m, wake.Together(ctx, true)) })
	}
	all.Wait()
	return results, errs
}

func heartbeat(m module, ctx context.Context) (model.Heartbeat, error) {
	return m.Heartbeat(ctx, "of-"+m.db.Stats().Server.Schema, time.Hour)
}

func requireSameAsAlone[T any](t *testing.T, modules []module, work func(module, context.Context) (T, error)) []T {
	t.Helper()
	results, errs := callAtOnce(t.Context(), modules, work)
	require.NoError(t, errors.Join(errs...))
	for i, m := range modules {
		alone, err := work(m, t.Context())
		require.NoError(t, err)
		require.Equal(t, alone, results[i])
	}
	return results
}

// requireOneRoundTrip fails if the modules always fall back to statements of their own.
func requireOneRoundTrip[T any](t *testing.T, n *threeModules, work func(module, context.Context) (T, error)) {
	t.Helper()
	require.Eventually(t, func() bool {
		before := n.link.RoundTrips()
		_, errs := callAtOnce(t.Context(), n.modules, work)
		return errors.Join(errs...) == nil && n.link.RoundTrips() == before+1
	}, time.Minute, time.Millisecond)
}

// TestCombinedStatementsGiveEachModuleItsResult includes a module of the same name in another database, a lease as release 0.4 writes
// it, and a publisher that has not committed.
func TestCombinedStatementsGiveEachModuleItsResult(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, pooled := range []bool{false, true} {
		t.Run(fmt.Sprint("pooled=", pooled), func(t *testing.T) {
			t.Parallel()
			n := openThreeModules(t, pooled)
			requireOneRoundTrip(t, n, heartbeat)
			requireOneRoundTrip(t, n, module.LastID)
			requireOneRoundTrip(t, n, module.Backlog)
			n.modules = append(n.modules, openShared(t, postgresParams(t, "order")))
			n.exec(`INSERT INTO b.relays VALUES ('old', now() + interval '1 hour')`)
			n.publish("early-", 2, "'key'")
			requireSameAsAlone(t, n.modules, heartbeat)
			late := connect(t, n.address)
			late.exec("BEGIN")
			late.publish("late-", 1, "'key'")

			beats := requireSameAsAlone(t, n.modules, heartbeat)
			require.Equal(t, []string{"of-a"}, beats[0].Nodes)
			require.Equal(t, []string{"of-b", "old"}, beats[1].Nodes)
			require.EqualValues(t, 2, beats[2].Horizon)
			require.Equal(t, []int64{0, 0, 3, 0}, requireSameAsAlone(t, n.modules, module.LastID))
			require.Equal(t, 2, requireSameAsAlone(t, n.modules, module.Backlog)[2][0].Open)
			late.exec("COMMIT")
			require.Eventually(t, func() bool {
				beats, _ = callAtOnce(t.Context(), n.modules, heartbeat)
				return n.lastWriter("a", "relays") == n.lastWriter("order", "relays")
			}, time.Minute, time.Millisecond)
			require.EqualValues(t, 3, beats[2].Horizon)
			for _, change := range []string{
				`SELECT`, `UPDATE "order".deliveries SET parked = 1`, `DELETE FROM "order".deliveries`,
				`INSERT INTO a.deliveries VALUES (1000, 'event', 'subscriber', 'key', 0, '', 0, 0, 0, '')`,
				`INSERT INTO b.holon_staged (id, topic, key, version, schema, time, trace, cause, data) VALUES ('id', 'b.made', '', 1, 1, 1, '', '', '')`,
			} {
				n.exec(change)
				requireSameAsAlone(t, n.modules, module.Backlog)
			}
		})
	}
}

// TestFaultOfOneModuleSparesTheOthers checks that the others succeed in the very round of the fault, and go on renewing together.
func TestFaultOfOneModuleSparesTheOthers(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	for name, c := range map[string]struct{ fault, repair string }{
		"locked table":   {`BEGIN; LOCK "order".timers`, `ROLLBACK`},
		"locked row":     {`BEGIN; SELECT FROM "order".relays FOR UPDATE`, `ROLLBACK`},
		"missing table":  {`ALTER TABLE "order".timers RENAME TO gone`, `ALTER TABLE "order".gone RENAME TO timers`},
		"missing row":    {`DELETE FROM "order".desk_changes`, `INSERT INTO "order".desk_changes VALUES (1, 0)`},
		"schema is gone": {`ALTER SCHEMA "order" RENAME TO moved`, `ALTER SCHEMA moved RENAME TO "order"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := openThreeModules(t, false)
			for _, m := range n.modules {
				startOutbox(t, m.Ports(), newSubscriberSide(), contract.Subscriber{Name: counter})
			}
			requireSameAsAlone(t, n.modules, func(m module, ctx context.Context) (int64, error) {
				h, err := heartbeat(m, ctx)
				return h.LastID, err
			})
			operator := connect(t, n.address)
			operator.exec(c.fault)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // what is left of a lease at its renewal
			defer cancel()
			_, errs := callAtOnce(ctx, n.modules, heartbeat)
			require.NoError(t, errors.Join(errs[:2]...))
			require.Error(t, errs[2])
			n.awaitJointRenewal("relays", "b")
			operator.exec(c.repair)
			n.awaitJointRenewal("relays", "order")
		})
	}
}

func TestSlowModuleLeavesTheCombinedRenewal(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	n := openThreeModules(t, false)
	for _, m := range n.modules {
		startOutbox(t, m.Ports(), newSubscriberSide(), contract.Subscriber{Name: counter})
	}
	n.awaitJointRenewal("relays", "order")
	n.exec(`CREATE FUNCTION public.dawdle() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_sleep(0.4); RETURN new; END $$;
		CREATE TRIGGER dawdle BEFORE UPDATE ON "order".relays FOR EACH ROW EXECUTE FUNCTION public.dawdle()`)
	require.Eventually(t, func() (apart bool) {
		const query = `SELECT a.xmin = b.xmin AND a.xmin <> o.xmin FROM a.relays a, b.relays b, "order".relays o`
		return n.conn.QueryRow(t.Context(), query).Scan(&apart) == nil && apart
	}, time.Minute, 20*time.Millisecond)
}

func TestStoppedModuleLeavesTheCombinedRenewal(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := openThreeModules(t, false)
	var last *delivery.Outbox
	for _, m := range n.modules {
		last = startOutbox(t, m.Ports(), newSubscriberSide(), contract.Subscriber{Name: counter})
	}
	n.awaitJointRenewal("relays", "order")
	last.Stop()
	require.NoError(t, n.modules[2].db.Close(t.Context()))
	n.awaitJointRenewal("holon_nodes", "b")
	n.awaitJointRenewal("relays", "b")
	require.Zero(t, n.lastWriter("order", "holon_nodes"))
	require.Zero(t, n.lastWriter("order", "relays WHERE until > now()"))

	startOutbox(t, openShared(t, n.params).Ports(), newSubscriberSide(), contract.Subscriber{Name: counter})
	n.awaitJointRenewal("relays", "order")
}

// TestCombinedRenewalFencesOneModule lets a later release take one schema. That module must neither write nor keep its relay's lease.
func TestCombinedRenewalFencesOneModule(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := openThreeModules(t, false)
	n.awaitJointRenewal("holon_nodes", "order")
	n.exec(`INSERT INTO "order".holon_needs VALUES ('order', 99, '9.0.0') ON CONFLICT (part) DO UPDATE SET version = 99`)
	require.Eventually(t, func() bool {
		return n.modules[2].write(t.Context(), func(context.Context) error { return nil }) != nil
	}, time.Minute, 20*time.Millisecond)
	_, errs := callAtOnce(t.Context(), n.modules, heartbeat)
	require.NoError(t, errors.Join(errs[:2]...))
	require.Equal(t, status.Unavailable, status.CodeOf(errs[2]))
	require.Zero(t, n.lastWriter("order", "relays"))
}
