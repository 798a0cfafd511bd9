package modules_test

import (
	"context"
	"database/sql"
	"errors"
	"iter"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-kit/kit/endpoint"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/order/orderfx"
	"holon/modules/runtime/kernel"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// effects records what the functions of a module have done.
type effects struct {
	mu   sync.Mutex
	list []string
}

func (e *effects) add(effect string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.list = append(e.list, effect)
}

// withPrefix returns the effects whose names begin with prefix, in their order.
func (e *effects) withPrefix(prefix string) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(e.list), func(effect string) bool { return !strings.HasPrefix(effect, prefix) })
}

// handler returns a function for On or Job. In a transaction, it records its effect when that commits.
func (e *effects) handler(effect string) func(context.Context, Purchase) error {
	return func(ctx context.Context, _ Purchase) error {
		if callctx.InTransaction(ctx) {
			return storage.AfterCommit(ctx, func() { e.add(effect) })
		}
		e.add(effect)
		return nil
	}
}

func buyAndAwait(t *testing.T, n *modulestest.Node) {
	t.Helper()
	_, err := modulestest.Client[Store](n, "store", contract.Gateway).Buy(t.Context(), Purchase{SKU: "book"})
	require.NoError(t, err)
	n.AwaitEvents(t)
}

func TestPartsAddUp(t *testing.T) {
	t.Parallel()
	inEachMode(t, func(t *testing.T, mode modulestest.Mode) {
		var got effects
		var schedules []schedule.Schedule
		m := storeModule().With(fx.Populate(&schedules), modules.Handler(modules.HTTP{Prefix: "/plain/", Access: web.Public, Handler: http.NotFoundHandler}))
		for _, n := range []string{"1", "2", "3"} {
			m = m.With(
				modules.On(wasBought, got.handler("on"+n)),
				modules.Subscribe(contract.Subscriber{Name: "store.s" + n}, modules.On(wasBought, got.handler(n+"save")), modules.Job(wasBought, got.handler(n+"job"))),
				modules.Watch(wasBought, func(context.Context, Purchase) { got.add("watch" + n) }),
				modules.Run(func() modules.Runner { return nil }),
				modules.Run(func(*sql.DB) (modules.Runner, error) { return tasks{stop: func() { got.add("stop" + n) }}, nil }),
				modules.Schedules(func() []schedule.Schedule {
					return []schedule.Schedule{{Name: "store.s" + n, Cron: "@yearly", Run: func(context.Context) error { return nil }}}
				}),
				modules.CallMiddleware(func() []endpoint.Middleware {
					return []endpoint.Middleware{func(next endpoint.Endpoint) endpoint.Endpoint {
						return func(ctx context.Context, r any) (any, error) { got.add("call" + n); return next(ctx, r) }
					}}
				}),
				modules.RouteMiddleware(func() []func(http.Handler) http.Handler {
					return []func(http.Handler) http.Handler{func(next http.Handler) http.Handler {
						return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { got.add(r.Method + n); next.ServeHTTP(w, r) })
					}}
				}))
		}
		n := modulestest.Start(t, mode, []modules.Module{gatewayfx.Module(), m})
		n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/buy/book"})
		n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/plain/"})
		n.AwaitEvents(t)
		n.Stop()
		for _, kind := range []string{"on", "watch", "call", "POST", "GET"} {
			require.Equal(t, []string{kind + "1", kind + "2", kind + "3"}, got.withPrefix(kind))
		}
		for _, n := range []string{"1", "2", "3"} {
			require.Equal(t, []string{n + "job", n + "save"}, got.withPrefix(n))
		}
		require.Equal(t, []string{"stop3", "stop2", "stop1"}, got.withPrefix("stop"))
		require.Len(t, schedules, 3)
	})
}

// One function could not have the parameters of all these handlers, and the second worker takes a result of the first one's constructor.
func TestPartsStaySeparateConstructors(t *testing.T) {
	t.Parallel()
	var got effects
	count := modules.On(wasBought, func(ctx context.Context, p Purchase, _ *sql.DB, _ *events.Outbox, _ *slog.Logger) error {
		return got.handler("on")(ctx, p)
	})
	m := storeModule().With(slices.Repeat([]any{count}, 50)...).With(
		modules.Run(func() (*cache, modules.Runner) { return &cache{"first"}, nil }),
		modules.Run(func(c *cache) modules.Runner { got.add(c.owner); return nil }))
	buyAndAwait(t, modulestest.Start(t, modulestest.InProcess, []modules.Module{m}))
	require.Len(t, got.withPrefix("on"), 50)
	require.Len(t, got.withPrefix("first"), 1)
}

func TestFailedWorkerStopsTheEarlierOnes(t *testing.T) {
	t.Parallel()
	stopped := false
	h, _, err := wireHost(t, slog.New(slog.DiscardHandler), modules.New(contract.Contract{Module: "a"},
		modules.Run(func() modules.Runner { return tasks{stop: func() { stopped = true }} }),
		modules.Run(func() modules.Runner { return tasks{start: func(context.Context) error { panic("no index") }} })))
	require.NoError(t, err)
	require.ErrorContains(t, h.Start(t.Context()), "no index")
	require.True(t, stopped)
}

func TestSubscribersHaveTheirOwnRetries(t *testing.T) {
	t.Parallel()
	inEachMode(t, func(t *testing.T, mode modulestest.Mode) {
		var got effects
		m := modules.New(contract.Contract{Module: "mail"})
		pause := []time.Duration{time.Millisecond}
		for name, retry := range map[string][]time.Duration{"never": {}, "default": nil, "often": slices.Repeat(pause, 3)} {
			m = m.With(modules.Subscribe(contract.Subscriber{Name: "mail." + name, Retry: retry},
				modules.Job(wasBought, func(context.Context, Purchase) error { got.add(name); return errors.New("no server") })))
		}
		buyAndAwait(t, modulestest.Start(t, mode, []modules.Module{storeModule(), m}, modulestest.Delivery(func(s *model.Settings) { s.Retry = pause })))
		for name, attempts := range map[string]int{"never": 1, "default": 2, "often": 4} {
			require.Len(t, got.withPrefix(name), attempts, name)
		}
	})
}

// One module's routes and handler each get a feed, which has every event once, although two parts name its topic.
func TestFeedReachesRoutesAndHandler(t *testing.T) {
	t.Parallel()
	inEachMode(t, func(t *testing.T, mode modulestest.Mode) {
		var followers []iter.Seq[Purchase]
		follow := func(feed *events.Feed[Purchase]) { followers = append(followers, feed.Follow(t.Context())) }
		m := storeModule().With(modules.Feed(wasBought), modules.Feed(wasBought), modules.Feed[Purchase](),
			modules.Routes(func(_ *web.API, feed *events.Feed[Purchase]) { follow(feed) }),
			modules.Handler(modules.HTTP{Prefix: "/plain/", Handler: func(feed *events.Feed[Purchase]) http.Handler { follow(feed); return http.NotFoundHandler() }}))
		n := modulestest.Start(t, mode, []modules.Module{gatewayfx.Module(), m})
		for _, sku := range []string{"book", "pen"} {
			n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/buy/" + sku})
			n.AwaitEvents(t)
		}
		require.Len(t, followers, 2)
		for _, purchases := range followers {
			var got []Purchase
			for p := range purchases {
				if got = append(got, p); len(got) == 2 {
					break
				}
			}
			require.Equal(t, []Purchase{{"book"}, {"pen"}}, got)
		}
		modulestest.Start(t, mode, []modules.Module{gatewayfx.Module(), modulestest.Fake(m)})
		require.Len(t, followers, 3, "a stand-in keeps the routes")
	})
}

func TestOwnModuleOrderBesideAccounts(t *testing.T) {
	t.Parallel()
	created := contract.Topic[Purchase]{Name: "order.created", Schema: 1, Key: wasBought.Key}
	own := modules.New(contract.Contract{Module: "order", Major: 1, Topics: []contract.AnyTopic{created}}, modules.Database(nil))
	require.Empty(t, kernel.Complete(kernel.OpenAll(userfx.Module(), own))[0].Subscribers)
	require.Equal(t, "user.orders", kernel.Complete(kernel.OpenAll(userfx.Module(), orderfx.Module()))[0].Subscribers[0].Name)
	modulestest.Each(t, []modules.Module{gatewayfx.Module(), userfx.Module(), own}, func(t *testing.T, n *modulestest.Node) {
		reply := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/users",
			Body: map[string]string{"name": "Ada", "email": "ada@example.com", "password": modulestest.Password}})
		reply.OK(t, http.StatusCreated, "id", "name", "email", "created_at", "updated_at")
	})
}

// There are more jobs than connections, and each waits inside PostgreSQL for a lock that the test holds.
func TestJobsLeaveConnectionsForRequests(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var got effects
	n := modulestest.Start(t, modulestest.InProcess.OnPostgres(), []modules.Module{storeModule().With(
		modules.Job(wasBought, func(ctx context.Context, _ Purchase, db *sql.DB) error {
			got.add("job")
			began := time.Now()
			err := storage.Transact(ctx, db, func(ctx context.Context) error {
				return db.QueryRowContext(ctx, `SELECT pg_advisory_xact_lock_shared(1)::text`).Scan(new(string))
			})
			if err != nil && time.Since(began) >= 5*time.Second { // the limit for a lock or a session, which a busy machine reaches
				got.add("timeout")
			}
			return err
		}))})
	lock, err := pgx.Connect(t.Context(), n.Database)
	require.NoError(t, err)
	defer lock.Close(t.Context())
	_, err = lock.Exec(t.Context(), `SELECT pg_advisory_lock(1)`)
	require.NoError(t, err)
	for i := range 20 {
		_, err := modulestest.Client[Store](n, "store", contract.Gateway).Buy(t.Context(), Purchase{SKU: strconv.Itoa(i)})
		require.NoError(t, err)
		require.Eventually(t, func() bool { return len(got.withPrefix("job")) > i }, time.Minute, time.Millisecond)
	}
	require.NoError(t, lock.Close(t.Context()))
	n.AwaitEvents(t)
	require.Len(t, got.withPrefix("job"), 20+len(got.withPrefix("timeout")))
}
