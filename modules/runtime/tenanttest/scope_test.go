package tenanttest_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

// visit is the payload of the clinic's events.
type visit struct{ Number, Tenant string }

func visitNumber(v visit) string { return v.Number }

func visitTopic(name string) contract.Topic[visit] {
	return contract.Topic[visit]{Name: name, Schema: 1, Key: visitNumber}
}

var (
	visitEnded = visitTopic("clinic.ended")
	visitDue   = visitTopic("clinic.due")
	followUp   = steps.Flow[visit]{Name: "clinic.follow_up", Key: visitNumber}
)

const createVisits = `-- +holon portable
-- +goose Up
CREATE TABLE visits (tenant text NOT NULL, number text NOT NULL, owner text NOT NULL, state text NOT NULL, PRIMARY KEY (tenant, number));
ALTER TABLE visits ENABLE ROW LEVEL SECURITY;
CREATE POLICY own_rows ON visits USING (tenant = current_setting('app.tenant'));
`

// clinic is a module whose tenants a and b each have a visit with the number 1. A test uses its parts as the module's own code would.
type clinic struct {
	db      *sql.DB
	outbox  *events.Outbox
	replies *idempotency.Store
	runs    *steps.Store
}

// module parks an event at its first failure.
func (c *clinic) module(handlers ...modules.Option) modules.Module {
	m := modules.New(contract.Contract{Module: "clinic", Major: 1, Topics: []contract.AnyTopic{visitEnded, visitDue}}, modules.Tenant(tenant),
		modules.Database(fstest.MapFS{"1_visits.sql": {Data: []byte(createVisits)}}), fx.Populate(&c.db, &c.outbox, &c.replies))
	if len(handlers) == 0 {
		return m
	}
	return m.With(modules.Subscribe(contract.Subscriber{Name: "clinic.visits", Retry: []time.Duration{}}, handlers...))
}

func (c *clinic) withFlow(m modules.Module, run any, signals ...modules.FlowSignal) modules.Module {
	return m.With(modules.Flow(followUp, run, signals...), fx.Populate(&c.runs))
}

func (c *clinic) addVisits(t *testing.T, owner string) {
	t.Helper()
	for _, id := range []string{"a", "b"} {
		_, err := c.db.ExecContext(as(t, id), `INSERT INTO visits VALUES ($1, '1', $2, 'open')`, id, owner)
		require.NoError(t, err)
	}
}

// addState appends to the state of the visit in each tenant that ctx may see.
func (c *clinic) addState(ctx context.Context, v visit, state string) error {
	_, err := c.db.ExecContext(ctx, `UPDATE visits SET state = state || $2 WHERE number = $1`, v.Number, " "+state)
	return err
}

func (c *clinic) close(ctx context.Context, v visit) error { return c.addState(ctx, v, "closed") }

func (c *clinic) requireStates(t *testing.T, want ...string) {
	t.Helper()
	got, err := storage.Select(tenant.All(t.Context()), c.db, func(row *string) []any { return []any{row} },
		`SELECT tenant || ': ' || state FROM visits ORDER BY tenant`)
	require.NoError(t, err)
	require.ElementsMatch(t, want, got)
}

// keyedWork has each way to use a key, in an order in which all succeed.
func (c *clinic) keyedWork() []func(context.Context) error {
	v := visit{Number: "1"}
	inTransaction := func(fn func(context.Context) error) func(context.Context) error {
		return func(ctx context.Context) error { return storage.Transact(ctx, c.db, fn) }
	}
	tally := storage.NewTally(func() *int { return new(int) }, func(context.Context, *int) error { return nil })
	return []func(context.Context) error{
		inTransaction(func(ctx context.Context) error { return c.outbox.Publish(ctx, visitDue.Fact(v)) }),
		inTransaction(func(ctx context.Context) error {
			return c.outbox.PublishAt(ctx, time.Now().Add(time.Hour), visitDue.Fact(v))
		}),
		inTransaction(func(ctx context.Context) error { return errorOf(c.outbox.Cancel(ctx, visitDue, v.Number)) }),
		inTransaction(func(ctx context.Context) error { return errorOf(followUp.Start(ctx, c.runs, v)) }),
		inTransaction(func(ctx context.Context) error { return errorOf(tally.Within(ctx)) }),
		func(ctx context.Context) error { return errorOf(followUp.State(ctx, c.runs, v.Number)) },
		func(ctx context.Context) error { return followUp.Wait(ctx, c.runs, v.Number, nil) },
		func(ctx context.Context) error { return errorOf(c.reply(ctx, "first")) },
	}
}

// reply returns the text of the first call that has had the keys of ctx.
func (c *clinic) reply(ctx context.Context, text string) (string, error) {
	result, _, err := idempotency.Do(ctx, c.replies, "clinic.reply", contract.Once{Key: "key"}, func(context.Context) (outcome, error) {
		return outcome{text}, nil
	})
	return result.Text, err
}

func (c *clinic) transact(ctx context.Context, t *testing.T, fn func(context.Context) error) {
	t.Helper()
	require.NoError(t, storage.Transact(ctx, c.db, fn))
}

func errorOf[T any](_ T, err error) error { return err }

func parkedReasons(t *testing.T, n *modulestest.Node) (reasons []string) {
	t.Helper()
	n.Advance(t, 0)
	parked, err := n.Events().List(t.Context(), model.Filter{State: model.Parked, Limit: 10})
	require.NoError(t, err)
	for _, entry := range parked {
		reasons = append(reasons, entry.Reason)
	}
	return reasons
}

// onBothEngines runs a test in one process, so that it can use the parts of the modules.
func onBothEngines(t *testing.T, test func(*testing.T, modulestest.Mode)) {
	t.Helper()
	for name, mode := range map[string]modulestest.Mode{"sqlite": modulestest.InProcess, "postgres": modulestest.InProcess.OnPostgres()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, mode)
		})
	}
}

func TestAllWidensOnlyStatements(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		c := new(clinic)
		modulestest.Start(t, mode, []modules.Module{c.withFlow(c.module(), func(*steps.Run, visit) error { return nil })})
		c.addVisits(t, "ada")
		all := tenant.All(as(t, "a"))
		require.NoError(t, c.close(all, visit{Number: "1"}))
		c.requireStates(t, "a: open closed", "b: open closed")

		asB, err := tenant.With(all, "b")
		require.NoError(t, err)
		cancelRun := func(ctx context.Context) error { return followUp.Cancel(ctx, c.runs, "1") }
		stage := func(ctx context.Context) error {
			return events.PublishIn(ctx, nil, contract.Fact{Topic: visitDue.Name, Staged: true})
		}
		for i, work := range append(c.keyedWork(), cancelRun, stage) {
			err := work(all)
			require.ErrorIs(t, err, status.New(status.Internal, "no_tenant", ""), i)
			require.Regexp(t, `name the tenant with ContextValue.With.*ContextValue.None`, err, i)
		}
		for i, work := range c.keyedWork() {
			require.NoError(t, work(asB), i)
			require.NoError(t, work(tenant.None(all)), i)
		}
	})
}

func TestAllTravelsWithCalls(t *testing.T) {
	t.Parallel()
	modulestest.Each(t, (&program{hasTenants: true}).modules(), func(t *testing.T, n *modulestest.Node) {
		operate := operateOn(n)
		_, err := operate(tenant.All(t.Context()), "list")
		require.NoError(t, err)
		_, err = operate(tenant.All(t.Context()), "mail")
		modulestest.Refused(t, err, status.Internal, "no_tenant")
		_, err = operate(tenant.None(t.Context()), "list")
		modulestest.Refused(t, err, status.Internal, "no_tenant")
		_, err = operate(tenant.None(t.Context()), "remind")
		require.NoError(t, err)
	}, modulestest.AlsoOnPostgres())
}

func TestHandlersOfNoneMustNameTheirRows(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		c := new(clinic)
		remindAll := func(ctx context.Context, v visit) error {
			return errors.Join(c.addState(tenant.All(ctx), v, "reminded"), c.outbox.Publish(ctx, visitEnded.Fact(v)))
		}
		n := modulestest.Start(t, mode, []modules.Module{c.module(modules.On(visitDue, remindAll), modules.On(visitEnded, c.close))})
		c.addVisits(t, "ada")
		c.transact(tenant.None(as(t, "a")), t, func(ctx context.Context) error {
			return c.outbox.PublishAt(ctx, time.Now().Add(time.Hour), visitDue.Fact(visit{Number: "1"}))
		})
		n.Advance(t, time.Hour)
		reasons := parkedReasons(t, n)
		require.Len(t, reasons, 1)
		require.Contains(t, reasons[0], "needs a tenant")
		c.requireStates(t, "a: open reminded", "b: open reminded")
	})
}

// allOf06 returns a context from the method All of release 0.6.
func allOf06(t *testing.T) context.Context {
	return callctx.WithEncodedValues(t.Context(), "tenant=%2A")
}

func TestWorkOf06ForAllTenantsFinishes(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		c := new(clinic)
		remind := func(ctx context.Context, v visit) error {
			ctx = tenant.All(ctx) // as the code of that release may do
			return errors.Join(c.addState(ctx, v, "reminded"), errorOf(followUp.Start(ctx, c.runs, v)))
		}
		run := func(r *steps.Run, v visit) error {
			err := steps.Exec(r, "call", func(ctx context.Context, _ contract.Once, v visit) error {
				return errors.Join(c.addState(ctx, v, "called"), errorOf(c.reply(ctx, "of the step")))
			}, v, steps.Final())
			if err != nil {
				return err
			}
			if _, err := steps.Await(r, visitEnded, 24*time.Hour); err != nil {
				return err
			}
			return steps.Exec(r, "close", func(ctx context.Context, _ contract.Once, v visit) error { return c.close(ctx, v) }, v, steps.Final())
		}
		m := c.withFlow(c.module(modules.On(visitDue, remind)), run, modules.Signal(visitEnded, visitNumber))
		n := modulestest.Start(t, mode, []modules.Module{m})
		c.addVisits(t, "ada")
		for _, number := range []string{"1", "2"} {
			c.transact(allOf06(t), t, func(ctx context.Context) error {
				return c.outbox.PublishAt(ctx, time.Now().Add(time.Hour), visitDue.Fact(visit{Number: number}))
			})
		}
		_, err := c.reply(allOf06(t), "of 0.6")
		require.NoError(t, err)

		none := tenant.None(t.Context())
		text, err := c.reply(none, "new")
		require.NoError(t, err)
		require.Equal(t, "of 0.6", text)
		c.transact(none, t, func(ctx context.Context) error {
			existed, err := c.outbox.Cancel(ctx, visitDue, "2")
			require.True(t, existed)
			return err
		})
		n.Advance(t, time.Hour)
		c.requireStates(t, "a: open reminded called", "b: open reminded called")
		c.transact(none, t, func(ctx context.Context) error { return c.outbox.Publish(ctx, visitEnded.Fact(visit{Number: "1"})) })
		require.NoError(t, followUp.Wait(none, c.runs, "1", nil))
		c.requireStates(t, "a: open reminded called closed", "b: open reminded called closed")
	})
}
