package tenanttest_test

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"net/http"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
)

var (
	roomClosed = visitTopic("rooms.closed")
	// houseClosed is about all tenants.
	houseClosed = contract.Topic[visit]{Name: "rooms.house_closed", Schema: 1, Key: visitNumber, ConcernsAllTenants: true}
)

// rooms is a module that all tenants share.
type rooms struct {
	db     *sql.DB
	outbox *events.Outbox
}

func (r *rooms) module() modules.Module {
	return modules.New(contract.Contract{Module: "rooms", Major: 1, Topics: []contract.AnyTopic{roomClosed, houseClosed}},
		modules.SharedByTenants(), modules.Database(fstest.MapFS{}), fx.Populate(&r.db, &r.outbox))
}

func (r *rooms) publish(ctx context.Context, t *testing.T, facts ...contract.Fact) {
	t.Helper()
	require.NoError(t, storage.Transact(ctx, r.db, func(ctx context.Context) (err error) {
		for _, f := range facts {
			err = errors.Join(err, r.outbox.Publish(ctx, f))
		}
		return err
	}))
}

func tenantOfVisit(v visit) string { return v.Tenant }

// TestDeletedAccountLosesItsRowsInAllTenants has the handler of docs/accounts.md.
func TestDeletedAccountLosesItsRowsInAllTenants(t *testing.T) {
	t.Parallel()
	removeVisitsOf := func(ctx context.Context, e user.Changed, db *sql.DB) error {
		_, err := db.ExecContext(ctx, `DELETE FROM visits WHERE owner = $1`, e.ID)
		return err
	}
	setTenant := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			ctx := r.Context()
			if id := r.Header.Get("X-Tenant"); id != "" {
				ctx, _ = tenant.With(ctx, id) // the test sends a valid ID
			}
			next.ServeHTTP(w, r.WithContext(ctx))
		})
	}
	onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
		c := new(clinic)
		n := modulestest.Start(t, mode, []modules.Module{gatewayfx.Module(), userfx.Module().With(modules.RouteMiddleware(setTenant)),
			c.module(modules.On(user.WasDeleted, removeVisitsOf))})
		_, admin := n.SignUpAs(t, "admin@example.com", contract.RoleAdmin)
		for _, tenantOfRequest := range []string{"", "a"} {
			id, _ := n.SignUp(t, "ada@example.com")
			c.addVisits(t, id)
			reply := n.Do(t, modulestest.Request{Method: http.MethodDelete, Path: "/users/" + id, Token: admin,
				Header: map[string]string{"X-Tenant": tenantOfRequest}})
			require.Equal(t, http.StatusNoContent, reply.Status, string(reply.Body))
			require.Empty(t, parkedReasons(t, n))
			c.requireStates(t)
		}
	})
}

func TestTenantOfSharedEvents(t *testing.T) {
	t.Parallel()
	asA := func(t *testing.T) context.Context { return as(t, "a") }
	all := func(t *testing.T) context.Context { return tenant.All(t.Context()) }
	const remedy = "rooms.closed is from a shared module, so it has no tenant without modules.TenantOf or modules.TenantOfPublisher"
	byEvent := modules.TenantOf(roomClosed, tenant, tenantOfVisit)
	byPublisher := modules.TenantOfPublisher(roomClosed)
	for name, tc := range map[string]struct {
		topic     contract.Topic[visit]
		part      modules.Option
		publisher func(*testing.T) context.Context
		// named is the tenant in the event. closed has the tenants whose visit the handler closes.
		named, closed, failure string
	}{
		"no part":                  {topic: roomClosed, publisher: asA, failure: remedy},
		"no part, under All":       {topic: roomClosed, publisher: all, failure: remedy},
		"no part, stored by 0.6":   {topic: roomClosed, publisher: allOf06, closed: "ab"},
		"named by the event":       {topic: roomClosed, part: byEvent, publisher: asA, named: "b", closed: "b"},
		"not named by the event":   {topic: roomClosed, part: byEvent, publisher: asA, failure: "names no tenant for modules.TenantOf"},
		"of the publisher":         {topic: roomClosed, part: byPublisher, publisher: asA, closed: "a"},
		"of a publisher under All": {topic: roomClosed, part: byPublisher, publisher: all, failure: "needs a tenant"},
		"for all tenants":          {topic: houseClosed, publisher: asA, closed: "ab"},
		"for all, but named":       {topic: houseClosed, part: modules.TenantOf(houseClosed, tenant, tenantOfVisit), publisher: asA, named: "b", closed: "b"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onBothEngines(t, func(t *testing.T, mode modulestest.Mode) {
				c := new(clinic)
				r := new(rooms)
				m := c.module(modules.On(tc.topic, c.close)).With(modules.SharedCommits(),
					modules.Subscribe(contract.Subscriber{Name: "clinic.job", Retry: []time.Duration{}}, modules.Job(tc.topic, c.close)))
				if tc.part != nil {
					m = m.With(tc.part)
				}
				n := modulestest.Start(t, mode, []modules.Module{r.module(), m})
				c.addVisits(t, "ada")
				fact := tc.topic.Fact(visit{Number: "1", Tenant: tc.named})
				r.publish(tc.publisher(t), t, fact, fact) // the second may share the commit of the first
				reasons := parkedReasons(t, n)
				require.Equal(t, tc.failure != "", len(reasons) >= 2, reasons)
				for _, reason := range reasons {
					require.Contains(t, reason, tc.failure)
				}
				const closed = "open closed closed closed closed"
				c.requireStates(t, map[string][]string{
					"":   {"a: open", "b: open"},
					"a":  {"a: " + closed, "b: open"},
					"b":  {"a: open", "b: " + closed},
					"ab": {"a: " + closed, "b: " + closed},
				}[tc.closed]...)
			})
		})
	}
}

func TestHandlerForAllTenantsCannotPublishForAll(t *testing.T) {
	t.Parallel()
	c := new(clinic)
	r := new(rooms)
	end := func(ctx context.Context, v visit) error { return c.outbox.Publish(ctx, visitEnded.Fact(v)) }
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{r.module(), c.module(modules.On(houseClosed, end))})
	r.publish(as(t, "a"), t, houseClosed.Fact(visit{Number: "1"}))
	reasons := parkedReasons(t, n)
	require.Len(t, reasons, 1)
	require.Regexp(t, `rooms.house_closed concerns all tenants: .*name the tenant`, reasons[0])
}

// TestSharedModuleStoresNoAll starts work of a shared module under All, and under a tenant for a topic of all tenants.
func TestSharedModuleStoresNoAll(t *testing.T) {
	t.Parallel()
	c := new(clinic)
	r := new(rooms)
	clean := steps.Flow[visit]{Name: "rooms.clean", Key: visitNumber}
	seen := make(chan string, 10)
	report := func(ctx context.Context, _ visit) error {
		_, err := tenant.Of(ctx)
		seen <- errors.Join(err, errors.New("")).Error()
		return nil
	}
	run := func(run *steps.Run, v visit) error {
		return steps.Exec(run, "report", func(ctx context.Context, _ contract.Once, v visit) error { return report(ctx, v) }, v, steps.Final())
	}
	var runs *steps.Store
	shared := r.module().With(modules.Flow(clean, run), fx.Populate(&runs), modules.Job(roomClosed, report), modules.Job(houseClosed, report))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{shared, c.module()})
	v := visit{Number: "1"}
	require.NoError(t, storage.Transact(tenant.All(t.Context()), r.db, func(ctx context.Context) error {
		return errors.Join(errorOf(clean.Start(ctx, runs, v)), r.outbox.PublishAt(ctx, time.Now().Add(time.Hour), roomClosed.Fact(v)))
	}))
	n.Advance(t, time.Hour)
	require.Len(t, seen, 2)
	require.Contains(t, <-seen, "the context has no value tenant")
	require.Contains(t, <-seen, "the context has no value tenant")
	r.publish(as(t, "a"), t, houseClosed.Fact(v))
	require.Contains(t, <-seen, "the context is for all tenants")
}

// TestParkedSharedEventKeepsItsTenant stands for an event that waits while a program upgrades from 0.6, and lacks the part at first.
func TestParkedSharedEventKeepsItsTenant(t *testing.T) {
	t.Parallel()
	c := new(clinic)
	r := new(rooms)
	dir := modulestest.Dir(t.TempDir())
	m := c.module(modules.On(roomClosed, c.close))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{r.module(), m}, dir)
	c.addVisits(t, "ada")
	r.publish(as(t, "a"), t, roomClosed.Fact(visit{Number: "1"}))
	require.Len(t, parkedReasons(t, n), 1)
	n.Stop()

	n = modulestest.Start(t, modulestest.InProcess, []modules.Module{r.module(), m.With(modules.TenantOfPublisher(roomClosed))}, dir)
	_, err := n.Events().Retry(t.Context(), model.Filter{State: model.Parked})
	require.NoError(t, err)
	require.Empty(t, parkedReasons(t, n))
	c.requireStates(t, "a: open closed", "b: open")
}

func awaitRoom(r *steps.Run, _ visit) error { return errorOf(steps.Await(r, roomClosed, time.Hour)) }

func TestSharedEventSignalsTheRunOfItsTenant(t *testing.T) {
	t.Parallel()
	c := new(clinic)
	r := new(rooms)
	m := c.withFlow(c.module(), awaitRoom, modules.Signal(roomClosed, visitNumber)).With(modules.TenantOf(roomClosed, tenant, tenantOfVisit))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{r.module(), m})
	for _, id := range []string{"a", "b"} {
		c.transact(as(t, id), t, func(ctx context.Context) error { return errorOf(followUp.Start(ctx, c.runs, visit{Number: "1"})) })
	}
	r.publish(as(t, "a"), t, roomClosed.Fact(visit{Number: "1", Tenant: "b"}))
	n.Advance(t, 0)
	for id, want := range map[string]steps.Status{"a": steps.Waiting, "b": steps.Done} {
		state, err := followUp.State(as(t, id), c.runs, "1")
		require.NoError(t, err)
		require.Equal(t, want, state.Status, id)
	}
}

func TestStartRefusesSharedEventsThatCannotWork(t *testing.T) {
	t.Parallel()
	c := new(clinic)
	subscribed := c.module(modules.On(roomClosed, c.close), modules.On(visitDue, c.close))
	forAll := contract.Topic[visit]{Name: "clinic.closed", Schema: 1, Key: visitNumber, ConcernsAllTenants: true}
	for want, m := range map[string]modules.Module{
		"has no tenant whose run it could reach": c.withFlow(c.module(), awaitRoom, modules.Signal(roomClosed, visitNumber)),
		"names the tenant of rooms.closed twice": subscribed.With(modules.TenantOf(roomClosed, tenant, tenantOfVisit), modules.TenantOfPublisher(roomClosed)),
		"remove it for clinic.due":               subscribed.With(modules.TenantOfPublisher(visitDue)),
		"remove it for rooms.house_closed":       subscribed.With(modules.TenantOf(houseClosed, tenant, tenantOfVisit)),
		`"clinic.closed" has ConcernsAllTenants`: modules.New(contract.Contract{Module: "clinic", Major: 1, Topics: []contract.AnyTopic{forAll}},
			modules.Tenant(tenant), modules.Database(fstest.MapFS{})),
	} {
		all := kernel.OpenAll(new(rooms).module(), m)
		p := kernel.Placement{All: all, Placed: kernel.Names(all), Delivery: model.DefaultSettings()}
		node := wiring.Group(wiring.ExportValues(modules.Node{DataDir: t.TempDir()}), wiring.Invoke(func(*kernel.Host) {}),
			wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() }))
		require.ErrorContains(t, p.Wire(slog.New(slog.DiscardHandler), node), want)
	}
}
