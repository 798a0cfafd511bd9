package release_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/transport/contract"
)

var tenant = contract.ContextValue[string]{Name: "tenant"}

func as(t *testing.T, id string) context.Context {
	t.Helper()
	ctx, err := tenant.With(t.Context(), id)
	require.NoError(t, err)
	return ctx
}

// invoicing is a program with each kind of work that has a key. Its job keeps the events of sent waiting.
type invoicing struct {
	billing[invoice, invoice]
	replies *idempotency.Store
}

func newInvoicing() *invoicing {
	p := &invoicing{billing: newBilling(byNumber, byNumber)}
	p.Module = withTopic(p.Module, sent)
	p.Module = p.With(modules.Job(sent, postpone), fx.Populate(&p.replies))
	return p
}

// leaveWork leaves an open run, an early signal, an event, a timer and a reply.
func (p *invoicing) leaveWork(ctx context.Context, s *site, number string) {
	s.t.Helper()
	require.True(s.t, p.start(ctx, s, invoice{number}))
	s.publish(ctx, p.paid.Fact(invoice{"early " + number}))
	s.publish(ctx, sent.Fact(invoice{number}))
	s.setTimer(ctx, sent.Fact(invoice{number}))
	require.False(s.t, p.isReplayed(ctx, s, number))
}

func (p *invoicing) isReplayed(ctx context.Context, s *site, key string) bool {
	s.t.Helper()
	_, replayed, err := idempotency.Do(ctx, p.replies, "bill.charge", contract.Once{Key: key}, func(context.Context) (int, error) { return 1, nil })
	require.NoError(s.t, err)
	return replayed
}

func (p *invoicing) cancelsTimer(ctx context.Context, s *site, number string) (existed bool) {
	s.t.Helper()
	s.write(ctx, func(ctx context.Context) (err error) {
		existed, err = s.outbox.Cancel(ctx, sent, number)
		return err
	})
	return existed
}

// requireWork finds all that leaveWork has left, and finishes both runs.
func (p *invoicing) requireWork(ctx context.Context, s *site, number string) {
	s.t.Helper()
	require.True(s.t, p.isReplayed(ctx, s, number))
	require.True(s.t, p.cancelsTimer(ctx, s, number))
	require.False(s.t, p.start(ctx, s, invoice{number}), "the run is found")
	s.publish(ctx, p.paid.Fact(invoice{number}))
	require.NoError(s.t, p.collect.Wait(ctx, s.runs, number, nil))
	require.True(s.t, p.start(ctx, s, invoice{"early " + number}))
	require.NoError(s.t, p.collect.Wait(ctx, s.runs, "early "+number, nil))
	s.publish(ctx, sent.Fact(invoice{number}))
}

func (s *site) awaitWaitingRuns(want int) {
	s.t.Helper()
	s.awaitRows(want, `holon_flow_runs WHERE status = '`+string(steps.Waiting)+`'`)
	s.awaitRows(0, `deliveries WHERE subscriber <> 'bill.jobs'`)
}

// keysOfWaitingEvents has a row for each queue of the job.
const keysOfWaitingEvents = `(SELECT DISTINCT key FROM deliveries WHERE subscriber = 'bill.jobs') AS queues`

func TestDeclareTenantsWithWaitingWork(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		p := newInvoicing()
		declaring := p.With(modules.Tenant(tenant))
		asA, asB := as(t, "a"), as(t, "b")
		require.Empty(t, s.deploy("1", p.Module))
		p.leaveWork(asA, s, "1001")
		p.leaveWork(asB, s, "1002")
		s.awaitWaitingRuns(2)
		if s.server != nil {
			require.Equal(t, "bill:tenants", s.replica().deploy("2", declaring), "the replicas would not find each other's work")
		}
		s.stop()
		require.Empty(t, s.check("2", declaring))
		require.Empty(t, s.deploy("2", declaring))
		s.awaitRows(1, `holon_needs WHERE part = 'keys with tenants'`)
		s.awaitRows(2, `timers WHERE topic = 'bill.collect' AND key NOT IN ('1001', '1002')`)
		require.False(t, p.cancelsTimer(asB, s, "1001"))
		p.requireWork(asA, s, "1001")
		s.awaitRows(2, keysOfWaitingEvents)

		p.leaveWork(asA, s, "1003")
		s.awaitWaitingRuns(2)
		require.Empty(t, s.deploy("1", p.Module), "no two tenants have the same key yet")
		s.awaitRows(0, `holon_needs WHERE part = 'keys with tenants'`)
		p.requireWork(asA, s, "1003")
		s.awaitRows(3, keysOfWaitingEvents)

		require.Empty(t, s.deploy("2", declaring))
		p.leaveWork(asA, s, "1002")
		s.awaitWaitingRuns(2)
		s.stop()
		require.Contains(t, s.check("1", p.Module), "refused bill:tenants (1 timer, 1 open run, 1 early signal)")
		renamed := p.With(modules.FirstTenant(contract.ContextValue[string]{Name: "org"}, "a"))
		require.Equal(t, "bill:tenants", s.deploy("3", renamed))
		require.Empty(t, s.deploy("2", declaring))
		p.requireWork(asB, s, "1002")
		p.requireWork(asA, s, "1002")
	})
}

func TestFirstTenant(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		p := newInvoicing()
		require.Empty(t, s.deploy("1", p.Module))
		p.leaveWork(t.Context(), s, "1001")
		s.awaitWaitingRuns(1)
		s.stop()
		require.Equal(t, "refused bill:tenants (1 waiting event, 1 timer, 1 open run, 1 early signal)", s.check("2", p.With(modules.Tenant(tenant))))

		require.Empty(t, s.deploy("2", p.With(modules.FirstTenant(tenant, "a"))))
		s.awaitRows(1, `events WHERE topic = 'bill.sent' AND cause LIKE '%tenant=%'`)
		s.awaitRows(1, `holon_flow_runs WHERE status = 'waiting' AND data LIKE '%tenant=%'`)
		p.leaveWork(as(t, "b"), s, "1001")
		withLocale, err := contract.ContextValue[string]{Name: "locale"}.With(as(t, "a"), "de")
		require.NoError(t, err)
		p.requireWork(withLocale, s, "1001")
		s.awaitRows(2, keysOfWaitingEvents)
	})
}

func TestTimersOfTenantsGetNewKeys(t *testing.T) {
	t.Parallel()
	prefixed := topicOf(sent.Name, func(i invoice) string { return "invoice " + i.Number })
	onEachEngine(t, func(t *testing.T, s *site) {
		require.Empty(t, s.deploy("1", moduleOf("bill", sent).With(modules.Tenant(tenant))))
		for _, id := range []string{"a", "b"} {
			s.setTimer(as(t, id), sent.Fact(invoice{"1001"}))
		}
		require.Empty(t, s.check("1", moduleOf("bill", sent).With(modules.Tenant(tenant))))
		require.Empty(t, s.deploy("2", moduleOf("bill", prefixed).With(modules.Tenant(tenant))))
		for _, id := range []string{"a", "b"} {
			require.True(t, new(invoicing).cancelsTimer(as(t, id), s, "invoice 1001"))
		}
	})
}

func TestPoliciesAreJudgedBeforeMigrating(t *testing.T) {
	t.Parallel()
	const protect = ` ALTER TABLE invoices ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
		CREATE POLICY own_rows ON invoices USING (tenant = current_setting('app.tenant'));`
	const create = `CREATE TABLE invoices (tenant text); INSERT INTO invoices VALUES ('a'), ('b');` + protect
	const liftForce = `ALTER TABLE invoices NO FORCE ROW LEVEL SECURITY;`
	program := func(migrations ...string) modules.Module {
		files := fstest.MapFS{}
		for i, up := range migrations {
			files[string(rune('1'+i))+"_step.sql"] = &fstest.MapFile{Data: []byte("-- +goose Up\n" + up + "\n")}
		}
		return modules.New(contract.Contract{Module: "bill", Major: 1}, modules.Database(files))
	}
	declaring := func(migrations ...string) modules.Module { return program(migrations...).With(modules.Tenant(tenant)) }
	onEachEngine(t, func(t *testing.T, s *site) {
		if s.server == nil {
			return
		}
		const keeps, breaks = "-- +holon keeps older releases\n", "-- +holon breaks older releases\n"
		const createLines = `CREATE TABLE lines (tenant text);`
		const dropLines = keeps + `DROP TABLE lines;`
		require.Empty(t, s.deploy("1", program(create, createLines)))
		s.stop()
		require.Equal(t, "refused bill:policies", s.check("2", declaring(create, createLines)))
		require.Equal(t, "bill:row_security", s.deploy("2", declaring(create, createLines, dropLines, keeps+liftForce)), "release 1 needs FORCE")
		applied := []string{create, createLines, dropLines, breaks + liftForce}
		require.Empty(t, s.deploy("2", declaring(applied...)))
		var seen sql.NullString
		require.NoError(t, s.db.QueryRowContext(as(t, "b"), `SELECT string_agg(tenant, '') FROM invoices`).Scan(&seen))
		require.Equal(t, "b", seen.String)

		require.Equal(t, "bill:policies", s.deploy("3", declaring(append(applied, `CREATE VIEW tenants AS TABLE invoices;`)...)))
		require.Empty(t, s.deploy("2", declaring(applied...)), "the view was not created")

		s.stop()
		require.Equal(t, "bill:policies", s.deploy("3", program(applied...)), "without the declaration, no policy would apply")
	})
}

func TestCheckNamesSharedEventsWithoutTenant(t *testing.T) {
	t.Parallel()
	shared := withTopic(newBilling(byNumber, byNumber).Module, sent).With(modules.SharedByTenants())
	mail := moduleOf("mail").With(modules.Tenant(tenant), modules.Job(sent, postpone))
	onEachEngine(t, func(t *testing.T, s *site) {
		require.Empty(t, s.deploy("1", shared, mail))
		s.publish(as(t, "a"), sent.Fact(invoice{"1001"}))
		s.publish(t.Context(), sent.Fact(invoice{"1002"}))
		require.Equal(t, "unchecked mail.jobs:bill.sent (1 waiting event)", s.check("2", shared, mail))
		require.Empty(t, s.check("2", shared, mail.With(modules.TenantOfPublisher(sent))))
	})
}

func TestCheckNamesTheTablesOfANewModule(t *testing.T) {
	files := fstest.MapFS{"1_plans.sql": {Data: []byte("-- +goose Up\nCREATE TABLE plans (name text);\n")}}
	bill := modules.New(contract.Contract{Module: "bill", Major: 1}, modules.Database(files), modules.Tenant(tenant))
	onEachEngine(t, func(t *testing.T, s *site) {
		require.Equal(t, "refused bill:policies", s.check("1", bill))
		require.Empty(t, s.check("1", bill.With(modules.SharedTables("plans"))))
	})
}
