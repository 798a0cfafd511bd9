package tenantwork_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/erasure/tenantwork"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/schedule"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// The IDs of the tenants are also the markers: each payload, reply and error has its tenant's.
const gone, kept = "gone-clinic", "kept-clinic"

var (
	tenant = storagetest.Tenant
	as     = storagetest.As
)

// note is the payload of all events. Both tenants use the same keys.
type note struct{ Key, Of string }

func keyOf(n note) string    { return n.Key }
func tenantOf(n note) string { return n.Of }

func topic(name string) contract.Topic[note] {
	return contract.Topic[note]{Name: name, Schema: 1, Key: keyOf}
}

var (
	sent, due, paid = topic("source.sent"), topic("source.due"), topic("source.paid")
	// The job of refused is parked, and that of paused waits for five hours at its first attempt.
	refused, paused = topic("source.refused"), topic("source.paused")
	staged          = contract.Topic[note]{Name: "stage.staged", Schema: 1, Key: keyOf, Staged: true}
	named           = topic("shared.named")
	forAll          = contract.Topic[note]{Name: "shared.for_all", Schema: 1, Key: keyOf, ConcernsAllTenants: true}
	collect         = steps.Flow[note]{Name: "source.collect", Key: keyOf}
)

// module holds what the constructors of one module have got at its last start.
type module struct {
	work   *tenantwork.Work
	db     *sql.DB
	outbox *events.Outbox
	events *eventlog.Log
	// closed is closed again at each start, as a recorded erasure does.
	closed []string
}

func (m *module) declare(name string, topics []contract.AnyTopic, parts ...any) modules.Module {
	remember := fx.Invoke(func(w *tenantwork.Work, db *sql.DB, o *events.Outbox, log *eventlog.Log) {
		m.work, m.db, m.outbox, m.events = w, db, o, log
		for _, id := range m.closed {
			w.Close(id)
		}
	})
	parts = append(parts, modules.Database(fstest.MapFS{}), remember)
	return modules.New(contract.Contract{Module: name, Major: 1, Topics: topics}, parts...)
}

func (m *module) close(id string) {
	m.closed = append(m.closed, id)
	m.work.Close(id)
}

func (m *module) erase(t *testing.T, id string) {
	t.Helper()
	m.close(id)
	require.NoError(t, m.work.AwaitIdle(t.Context(), id))
	require.NoError(t, m.work.Delete(t.Context(), id))
}

func (m *module) publish(ctx context.Context, facts ...contract.Fact) error {
	return storage.Transact(ctx, m.db, func(ctx context.Context) (err error) {
		for _, f := range facts {
			err = cmp.Or(err, m.outbox.Publish(ctx, f))
		}
		return err
	})
}

// program has the modules source, which publishes, stage, which has a staged topic, shared, and sink, which subscribes to them.
type program struct {
	*modulestest.Node
	source, stage, shared, sink module
	replies                     *idempotency.Store
	runs                        *steps.Store
	feed                        *events.Feed[note]
	log                         *storagetest.LogBuffer
	isPostgres                  bool
	// declaration is the part that declares the tenant, and may be nil. inStep runs in the first step of each run, and inJob in each job.
	declaration   modules.Option
	inStep, inJob func(context.Context, note) error

	mu sync.Mutex
	// effects counts what the handlers, jobs and steps have done, by their names and tenants.
	effects   map[string]int
	hasPaused map[note]bool
}

func onBothEngines(t *testing.T, test func(*testing.T, modulestest.Mode)) {
	t.Helper()
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) {
		t.Parallel()
		test(t, modulestest.InProcess)
	})
	t.Run("postgres", func(t *testing.T) {
		testenv.Slow(t)
		t.Parallel()
		test(t, modulestest.InProcess.OnPostgres())
	})
}

func newProgram() *program {
	succeed := func(context.Context, note) error { return nil }
	return &program{
		declaration: modules.Tenant(tenant), inStep: succeed, inJob: succeed, effects: make(map[string]int), hasPaused: make(map[note]bool),
	}
}

func (p *program) start(t *testing.T, mode modulestest.Mode, options ...modulestest.Option) *program {
	t.Helper()
	p.log = new(storagetest.LogBuffer)
	log := slog.New(slog.NewTextHandler(p.log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	p.Node = modulestest.Start(t, mode, p.modules(), append(options, modulestest.Log(log))...)
	p.isPostgres = p.Database != ""
	return p
}

// warnings returns the warnings and errors since the last start, except the one that the tests' PostgreSQL server always causes.
func (p *program) warnings() []string {
	lines := slices.Collect(strings.Lines(p.log.String()))
	return slices.DeleteFunc(lines, func(line string) bool { return strings.Contains(line, "fsync=off") })
}

func (p *program) modules() []modules.Module {
	provideState := func(_ context.Context, keys []string) ([]contract.Fact, error) {
		p.count("state", fmt.Sprint(keys))
		return nil, nil
	}
	forget := modules.Forget(func(_ context.Context, keys []string) error {
		if len(keys) > 0 {
			p.count("forget", fmt.Sprint(keys))
		}
		return nil
	})
	source := p.source.declare("source", []contract.AnyTopic{sent, due, paid, refused, paused}, fx.Populate(&p.replies, &p.runs),
		modules.Inbound(paid), modules.Flow(collect, p.collect, modules.Signal(paid, keyOf)),
		modules.ProvideState(func() events.StateProvider { return provideState }))
	sink := p.sink.declare("sink", nil, modules.SharedCommits(), modules.Feed(sent), fx.Populate(&p.feed),
		modules.Subscribe(forgetting("sink.copies"), modules.On(sent, p.handle("sent")), forget),
		modules.Subscribe(forgetting("sink.names"), modules.On(named, p.handle("named")), forget),
		modules.On(due, p.handle("due")), modules.On(staged, p.handle("staged")), modules.On(forAll, p.handle("for all")),
		modules.Job(refused, p.refuse), modules.OnParked(refused, p.handle("parked")), modules.Job(paused, p.pause))
	if p.declaration != nil {
		source = source.With(p.declaration, modules.TenantOf(paid, tenant, tenantOf), modules.Schedules(p.schedules))
		sink = sink.With(modules.TenantOf(named, tenant, tenantOf))
	}
	shared := p.shared.declare("shared", []contract.AnyTopic{named, forAll}, modules.SharedByTenants(),
		modules.ProvideState(func() events.StateProvider { return provideState }))
	return []modules.Module{source, p.stage.declare("stage", []contract.AnyTopic{staged}), shared, sink}
}

func forgetting(name string) contract.Subscriber {
	return contract.Subscriber{Name: name, Replayable: true, Forgets: true}
}

func (p *program) schedules() []schedule.Schedule {
	list := func(context.Context) ([]string, error) { return []string{gone, kept}, nil }
	run := func(ctx context.Context) error {
		id, err := tenant.Of(ctx)
		p.count("schedule", id)
		return err
	}
	return []schedule.Schedule{{Name: "source.fees", Cron: "@every 8h", Run: schedule.ForEachTenant(tenant, list, run)}}
}

func (p *program) count(name, of string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.effects[name+" "+of]++
}

// takeEffects returns the effects since its last call.
func (p *program) takeEffects() map[string]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer clear(p.effects)
	return maps.Clone(p.effects)
}

func (p *program) handle(name string) func(context.Context, note) error {
	return func(ctx context.Context, n note) error {
		return storage.AfterCommit(ctx, func() { p.count(name, n.Of) })
	}
}

func (p *program) refuse(ctx context.Context, n note) error {
	return events.Permanent(errors.Join(p.inJob(ctx, n), errors.New("no mailbox of "+n.Of)))
}

func (p *program) pause(_ context.Context, n note) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.hasPaused[n] {
		p.hasPaused[n] = true
		return events.RetryAfter(errors.New("the mailbox is full: "+n.Of), 5*time.Hour)
	}
	p.effects["paused "+n.Of]++
	return nil
}

// collect has enough steps to get pages.
func (p *program) collect(r *steps.Run, n note) error {
	first := func(ctx context.Context, _ contract.Once, n note) error { return p.inStep(ctx, n) }
	if err := steps.Exec(r, "first", first, n); err != nil {
		return err
	}
	for i := range 20 {
		if err := steps.Exec(r, fmt.Sprint("step", i), func(context.Context, contract.Once, note) error { return nil }, n); err != nil {
			return err
		}
	}
	if _, err := steps.Await(r, paid, 24*time.Hour); err != nil {
		return err
	}
	return steps.Exec(r, "ship", func(_ context.Context, _ contract.Once, n note) error {
		p.count("shipped", n.Of)
		return nil
	}, n)
}

// order is a keyed request that leaves every kind of work.
func (p *program) order(ctx context.Context, of string) (reply string, isRepeat bool, _ error) {
	n := note{Key: "1001", Of: of}
	once := contract.Once{Key: "order-1", Fingerprint: []byte("request")}
	return idempotency.Do(ctx, p.replies, "source.order", once, func(ctx context.Context) (string, error) {
		idempotency.About(ctx, "patient/7")
		o := p.source.outbox
		_, err := collect.Start(ctx, p.runs, n)
		return "the address at " + of, errors.Join(err, o.Publish(ctx, sent.Fact(n)), o.Publish(ctx, refused.Fact(note{"1002", of})),
			o.Publish(ctx, paused.Fact(note{"1003", of})), o.PublishAt(ctx, time.Now().Add(time.Hour), due.Fact(n)))
	})
}

// rowsWith returns the rows of all tables of some modules that contain a marker, each after the name of its table.
func (p *program) rowsWith(t *testing.T, marker string, all ...*module) (found []string) {
	t.Helper()
	listTables := `SELECT name FROM sqlite_schema WHERE type = 'table'`
	if p.isPostgres {
		listTables = `SELECT tablename::text FROM pg_tables WHERE schemaname = current_schema()`
	}
	for _, m := range all {
		for _, table := range queryRows(t, m.db, listTables) {
			for _, row := range queryRows(t, m.db, `SELECT * FROM `+table) {
				if strings.Contains(row, marker) {
					found = append(found, table+": "+row)
				}
			}
		}
	}
	slices.Sort(found)
	return found
}

func queryRows(t *testing.T, db *sql.DB, query string) (all []string) {
	t.Helper()
	rows, err := db.QueryContext(tenant.All(t.Context()), query)
	require.NoError(t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	require.NoError(t, err)
	for rows.Next() {
		values := make([]any, len(columns))
		for i := range values {
			values[i] = new(sql.NullString)
		}
		require.NoError(t, rows.Scan(values...))
		var texts []string
		for _, v := range values {
			texts = append(texts, v.(*sql.NullString).String)
		}
		all = append(all, strings.Join(texts, " | "))
	}
	require.NoError(t, rows.Err())
	return all
}

// tablesOf returns the distinct tables in a result of rowsWith.
func tablesOf(rows []string) (tables []string) {
	for _, row := range rows {
		table, _, _ := strings.Cut(row, ":")
		tables = append(tables, table)
	}
	return slices.Compact(tables)
}

func requireErased(t *testing.T, err error) {
	t.Helper()
	require.ErrorIs(t, err, status.New(status.NotFound, "tenant_erased", ""))
}
