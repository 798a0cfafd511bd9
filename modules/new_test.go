package modules_test

import (
	"bytes"
	"context"
	"database/sql"
	"embed"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/runtime/wake"
	"holon/transport/web"
)

// sale has a protobuf message with a oneof that contains itself, which encoding/json could not decode.
type sale struct {
	Item *structpb.Value `json:"item"`
	Once contract.Once   `json:"once"`
}

var (
	wasSold  = contract.Topic[sale]{Name: "till.sold", Schema: 1, Key: func(sale) string { return "all" }}
	tillSell = contract.Method[sale, *structpb.Value]{Name: "till.sell", Callers: []contract.Caller{contract.Gateway}}
)

type tillClient func(context.Context, sale) (*structpb.Value, error)

// till calls the module bell, and publishes each sale once.
type till struct {
	bell    *pinger
	outbox  *events.Outbox
	replies *idempotency.Store
}

func (s *till) sell(ctx context.Context, r sale) (*structpb.Value, error) {
	if _, err := s.bell.ping(ctx, ping{}); err != nil {
		return nil, err
	}
	reply, _, err := idempotency.Do(ctx, s.replies, tillSell.Name, r.Once, func(ctx context.Context) (*structpb.Value, error) {
		return r.Item, s.outbox.Publish(ctx, wasSold.Fact(r))
	})
	return reply, err
}

// TestModulesOfNew runs modules that declare no Needs and no Subscribers. Their method, event and stored reply have protobuf messages.
func TestModulesOfNew(t *testing.T) {
	t.Parallel()
	item, err := structpb.NewValue(map[string]any{"sku": "book", "tags": []any{true, nil}})
	require.NoError(t, err)
	seller := modules.New(contract.Contract{Module: "till", Major: 1, Methods: []contract.Described{tillSell}, Topics: []contract.AnyTopic{wasSold}},
		func(bell *pinger, o *events.Outbox, r *idempotency.Store) *till { return &till{bell, o, r} },
		modules.Serve(func(l rpc.Link) tillClient { return rpc.Bind(l, tillSell) }, func(s *till) []rpc.Handler { return []rpc.Handler{rpc.Handle(tillSell, s.sell)} }),
		modules.Database(nil))
	tables := fstest.MapFS{"migrations/1_sales.sql": {Data: []byte("-- +goose Up\nCREATE TABLE sales (item text NOT NULL);")}}
	for _, mode := range modulestest.Modes() {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			var books *sql.DB
			mails := make(chan *structpb.Value, 2)
			n := modulestest.Start(t, mode, []modules.Module{
				seller, toy("bell", []contract.Caller{"till"}),
				modules.New(contract.Contract{Module: "mail"}, modules.Job(wasSold, func(ctx context.Context, s sale) error {
					require.False(t, callctx.InTransaction(ctx))
					mails <- s.Item
					return nil
				})),
				modules.New(contract.Contract{Module: "books"}, modules.Database(tables), fx.Populate(&books),
					modules.On(wasSold, func(ctx context.Context, db *sql.DB, s sale) error {
						_, err := db.ExecContext(ctx, `INSERT INTO sales VALUES ($1)`, s.Item.GetStructValue().GetFields()["sku"].GetStringValue())
						return err
					})),
			})
			client := modulestest.Client[tillClient](n, "till", contract.Gateway)
			for range 2 { // the second request is a repeat, and gets the first reply
				reply, err := client(t.Context(), sale{item, contract.Once{Key: "k"}})
				require.NoError(t, err)
				require.True(t, proto.Equal(item, reply), "%v", reply)
			}
			n.AwaitEvents(t)
			require.Len(t, mails, 1)
			require.True(t, proto.Equal(item, <-mails))
			var sold string
			require.NoError(t, books.QueryRowContext(t.Context(), `SELECT string_agg(item, ',') FROM sales`).Scan(&sold))
			require.Equal(t, "book", sold)
		})
	}
}

func TestNeedsFollowFromConstructors(t *testing.T) {
	t.Parallel()
	type optional struct {
		fx.In
		Bell *pinger `optional:"true"`
	}
	for name, row := range map[string]struct {
		module modules.Module
		needs  []string
	}{
		"a constructor":    {modules.Module{}.With(func(*pinger) *cache { return nil }), []string{"bell"}},
		"routes":           {modules.Module{}.With(modules.Routes(func(*web.API, *pinger) {})), []string{"bell"}},
		"declared as well": {modules.Module{}.With(modules.Needs("bell"), wiring.Invoke(func(*pinger) {})), []string{"bell"}},
		"in Uses":          {modules.Module{}.With(modules.Uses[*pinger]("bell"), wiring.Invoke(func(*pinger) {})), nil},
		"optional":         {modules.Module{}.With(wiring.Invoke(func(optional) {})), nil},
		"its own value":    {modules.Module{}.With(func() *pinger { return nil }, wiring.Invoke(func(*pinger) {})), nil},
	} {
		require.Equal(t, row.needs, kernel.Complete(kernel.OpenAll(row.module, toy("bell", nil)))[0].Needs, name)
	}
}

func TestModuleThatMayCallNothingIsNamed(t *testing.T) {
	t.Parallel()
	caller := modules.New(contract.Contract{Module: "a"}, wiring.Invoke(func(*pinger) {}))
	routes := modules.New(contract.Contract{Module: "a"}, modules.Routes(func(*web.API, *pinger) {}))
	bell := toy("bell", []contract.Caller{contract.Gateway})
	for name, row := range map[string]struct {
		all    []modules.Module
		warned bool
	}{
		"not a caller":    {[]modules.Module{caller, bell}, true},
		"a caller":        {[]modules.Module{caller, toy("bell", []contract.Caller{"a"})}, false},
		"allowed":         {[]modules.Module{caller, bell.Allow(method("bell"), "a")}, false},
		"only its routes": {[]modules.Module{routes, bell}, false},
	} {
		var log bytes.Buffer
		_, _, err := wireHost(t, slog.New(slog.NewTextHandler(&log, nil)), row.all...)
		require.NoError(t, err)
		require.Equal(t, row.warned, bytes.Contains(log.Bytes(), []byte("its calls will fail\" module=a needs=bell")), "%s: %s", name, &log)
	}
}

// TestNilIsNone starts a module with a nil in each place where it means none, and delivers an event to it.
func TestNilIsNone(t *testing.T) {
	t.Parallel()
	var db *sql.DB
	var outbox *events.Outbox
	m := modules.New(contract.Contract{Module: "till", Topics: []contract.AnyTopic{wasSold}}, nil, (func() *cache)(nil), modules.Database(nil),
		fx.Populate(&db, &outbox), modules.Serve(nil, nil), modules.Schedules(nil), modules.ProvideState(nil),
		modules.CallMiddleware(nil), modules.Run(func() modules.Runner { return nil }),
		modules.On(wasSold, func(context.Context, sale) error { return nil }))
	other := modules.New(contract.Contract{Module: "other"}, modules.Run(nil))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), m, other})
	require.NoError(t, storage.Transact(t.Context(), db, func(ctx context.Context) error { return outbox.Publish(ctx, wasSold.Fact(sale{})) }))
	n.AwaitEvents(t)
}

func TestMistakesInPartsAreExplained(t *testing.T) {
	t.Parallel()
	with := func(parts ...any) modules.Module { return modules.New(contract.Contract{Module: "a"}, parts...) }
	handle := func(context.Context, sale) error { return nil }
	slow := modules.Subscribe(contract.Subscriber{Name: "a.slow", Retry: []time.Duration{5}}, modules.Job(wasSold, handle))
	settings, plain := modules.Settings(func() *cache { return nil }), modules.Handler(modules.HTTP{Prefix: "/", Handler: http.NotFoundHandler})
	idle := modules.Run(func() (modules.Runner, *cache) { return nil, nil })
	for want, m := range map[string]modules.Module{
		"module a: modules.Job for till.sold takes a function such as func(context.Context, modules_test.sale) error, not a <nil>": with(modules.Job(wasSold, nil)),
		"not a func(context.Context, modules_test.ping) error":                                                                     with(modules.On(wasSold, func(context.Context, ping) error { return nil })),
		"modules.Routes takes a function such as func(*web.API, Service), not a func()":                                            with(modules.Routes(func() {})),
		"module a takes *sql.DB, which nothing provides: add modules.Database":                                                     with(wiring.Invoke(func(*sql.DB) {})),
		"module a has more than one of modules.Database and Adopt":                                                                 with(modules.Database(nil), modules.Adopt("public")),
		"if it is a module's contract, add that module to the list of modules":                                                     with(wiring.Invoke(func(muter) {})),
		`subscriber "a.jobs" handles "till.sold" twice: give the second job a subscriber of its own`:                               with(modules.Job(wasSold, handle), modules.Job(wasSold, handle)),
		`has OnParked for "till.sold", but no job or handler`:                                                                      with(modules.OnParked(wasSold, handle)),
		`needs a Name such as "a.exports"`:                                                                                         with(modules.Subscribe(contract.Subscriber{Name: "exports"}, modules.Job(wasSold, handle))),
		`subscriber "a.slow" gets its options from modules.Subscribe twice`:                                                        with(slow, slow),
		`subscriber "a.slow" has the Retry [5ns]`:                                                                                  with(slow),
		"modules.Watch for till.sold takes a function such as":                                                                     with(modules.Watch(wasSold, handle)),
		"modules.Missed takes a function such as":                                                                                  with(modules.Missed(func() {})),
		"a module takes modules.Settings once":                                                                                     with(settings, settings),
		"a module takes modules.Handler once":                                                                                      with(plain, plain),
		"add modules.Feed with the feed's topics":                                                                                  with(wiring.Invoke(func(*events.Feed[sale]) {})),
		"modules.Run: to add up, each constructor must be a function such as func() modules.Runner":                                with(idle, modules.Run(func() worker { return "" })),
		"module a has a cycle of constructors":                                                                                     with(func(*cache) *http.Client { return nil }, func(*http.Client) *cache { return nil }),
		"provides *events.Feed[holon/modules_test.sale] twice":                                                                     with(modules.Feed(wasSold), func() *events.Feed[sale] { return nil }, wiring.Invoke(func(*events.Feed[sale]) {})),
		"does not publish with this schema": storeModule().With(modules.Subscribe(contract.Subscriber{Name: "store.newer", Optional: true},
			modules.Job(contract.Topic[Purchase]{Name: wasBought.Name, Schema: 2}, new(effects).handler("")))),
		"module a provides *sql.DB twice":                             with(modules.Database(nil), func() *sql.DB { return nil }),
		"module a: EOF":                                               with(modules.Run(func() (modules.Runner, error) { return nil, io.EOF }), idle),
		`put "//go:embed migrations"`:                                 with(modules.Database(embed.FS{})),
		`module "a" has a nil in a list of methods, topics or grants`: with().Grant(nil, "b"),
		`module "b" has a nil in a list`:                              modules.New(contract.Contract{Module: "b", Topics: []contract.AnyTopic{nil}}),
		"module a: its Handler constructor has returned nil": modules.New(contract.Contract{Module: "a", Major: 1},
			modules.Handler(modules.HTTP{Prefix: "/", Handler: func() http.Handler { return nil }})),
	} {
		_, _, err := wireHost(t, slog.New(slog.DiscardHandler), m)
		require.ErrorContains(t, err, want)
	}
}

// TestAdoptedTablesMayHaveHolonsNames checks that schedules and stored replies keep to the module's own schema. The tests of package
// eventlog check that for the event log.
func TestAdoptedTablesMayHaveHolonsNames(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var db *sql.DB
	var replies *idempotency.Store
	ran := make(chan struct{}, 1)
	tick := func(context.Context) error { wake.Notify(ran); return nil }
	n := modulestest.Start(t, modulestest.InProcess.OnPostgres(), []modules.Module{modules.New(contract.Contract{Module: "app"}, modules.Adopt("public"),
		fx.Populate(&db, &replies), modules.Schedules(func() []schedule.Schedule {
			return []schedule.Schedule{{Name: "app.tick", Cron: "@every 1s", Run: tick}}
		}))})
	for _, table := range []string{"schedules", "schedule_keepers", "stored_replies"} {
		_, err := db.ExecContext(t.Context(), "CREATE TABLE "+table+" ()")
		require.NoError(t, err)
	}
	n.Restart(t, "app")
	select {
	case <-ran: // a run from before the restart
	default:
	}
	<-ran
	for _, want := range []bool{false, true} {
		_, replayed, err := idempotency.Do(t.Context(), replies, "app.do", contract.Once{Key: "k"}, func(context.Context) (int, error) { return 1, nil })
		require.NoError(t, err)
		require.Equal(t, want, replayed)
	}
}

// A team's tests run transaction functions twice in every mode, at the module's isolation level.
func TestTransactionsOfAModule(t *testing.T) {
	t.Parallel()
	for _, mode := range append(modulestest.Modes(), modulestest.InProcess.OnPostgres()) {
		t.Run(mode.Name, func(t *testing.T) {
			query := `SELECT 'read committed'`
			if !slices.Contains(modulestest.Modes(), mode) {
				testenv.Slow(t)
				query = `SHOW transaction_isolation`
			}
			var db *sql.DB
			var replies *idempotency.Store
			modulestest.Start(t, mode, []modules.Module{modules.New(contract.Contract{Module: "app"},
				modules.Isolation(sql.LevelReadCommitted), modules.Database(nil), fx.Populate(&db, &replies))})
			var levels []string
			note := func(ctx context.Context) error {
				levels = append(levels, "")
				return db.QueryRowContext(ctx, query).Scan(&levels[len(levels)-1])
			}
			require.NoError(t, storage.Transact(t.Context(), db, note))
			_, _, err := idempotency.Do(t.Context(), replies, "app.do", contract.Once{Key: "k"}, func(ctx context.Context) (int, error) { return 0, note(ctx) })
			require.NoError(t, err)
			require.Equal(t, slices.Repeat([]string{"read committed"}, 4), levels)
		})
	}
}
