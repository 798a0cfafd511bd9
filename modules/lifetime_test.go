package modules_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage/schedule"
	"holon/transport/capacity"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

// notebook is the table of a toy with a database.
type notebook struct {
	q *moduledb.Queries[sqlconn.DBTX]
}

// withNotebook gives a toy a database and its *notebook.
func withNotebook() modules.Option {
	return func(m kernel.Module) kernel.Module {
		return kernel.Open(modules.Module(kernel.Seal(m)).With(modules.Database(noteMigrations), newNotebook))
	}
}

func newNotebook(db *moduledb.DB) *notebook {
	return &notebook{moduledb.Bind(db, func(_ context.Context, on sqlconn.DBTX) (sqlconn.DBTX, error) { return on, nil })}
}

func (n *notebook) write(ctx context.Context, text string) error {
	return n.q.Write(ctx, func(ctx context.Context, on sqlconn.DBTX) error {
		_, err := on.ExecContext(ctx, "INSERT INTO notes (id) VALUES (?)", text)
		return err
	})
}

func (n *notebook) read(t *testing.T) (all string) {
	t.Helper()
	require.NoError(t, n.q.Read(t.Context(), func(ctx context.Context, on sqlconn.DBTX) error {
		return on.QueryRowContext(ctx, "SELECT group_concat(id, ', ') FROM notes").Scan(&all)
	}))
	return all
}

// stopper is a runner that only stops.
type stopper func()

func (stopper) Start(context.Context) error { return nil }
func (s stopper) Stop()                     { s() }

// wireHost wires a node of the modules as the binary does, and stops it when the test ends.
func wireHost(t *testing.T, log *slog.Logger, all ...modules.Module) (*kernel.Host, *prometheus.Registry, error) {
	t.Helper()
	var h *kernel.Host
	dir, registry := t.TempDir(), prometheus.NewRegistry()
	err := kernel.Placement{All: kernel.OpenAll(all...), Placed: kernel.Names(kernel.OpenAll(all...))}.Wire(log, wiring.Populate(&h),
		wiring.ExportValues(modules.Node{Name: "n1", Boot: "boot", DataDir: dir, Dir: dir}),
		wiring.Export(func() prometheus.Registerer { return registry }))
	if err == nil {
		t.Cleanup(func() {
			require.NoError(t, h.StopModules(context.WithoutCancel(t.Context()), kernel.Names(kernel.OpenAll(all...))...))
		})
	}
	return h, registry, err
}

// startHost is like wireHost, and also starts all modules.
func startHost(t *testing.T, all ...modules.Module) (*kernel.Host, *prometheus.Registry) {
	t.Helper()
	h, registry, err := wireHost(t, slog.New(slog.DiscardHandler), all...)
	require.NoError(t, err)
	require.NoError(t, h.StartModules(t.Context(), kernel.Names(kernel.OpenAll(all...))...))
	return h, registry
}

func TestHooksUseTheStoreAndNeededModules(t *testing.T) {
	t.Parallel()
	for _, mode := range modulestest.Modes() {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			var book *notebook
			hook := func(what string, b *notebook, needed *pinger) func(context.Context) error {
				return func(ctx context.Context) error {
					reply, err := needed.ping(ctx, ping{})
					return errors.Join(err, b.write(ctx, what+" with "+reply.From))
				}
			}
			a := toy("a", nil, withNotebook(), fx.Invoke(func(l fx.Lifecycle, b *notebook, needed *pinger) {
				book = b
				l.Append(fx.Hook{OnStart: hook("start", b, needed), OnStop: hook("stop", b, needed)})
			}), modules.Run(func(b *notebook) modules.Runner {
				return stopper(func() { _ = b.write(context.Background(), "runner") }) // the notes show whether it worked
			}))
			a = a.With(modules.Needs("z"))
			n := modulestest.Start(t, mode, []modules.Module{a, toy("z", []contract.Caller{"a"})})
			first := book
			n.Restart(t, "a")
			require.NotSame(t, first, book, "each run has its own objects")
			n.Stop()
			modulestest.Start(t, mode, []modules.Module{a, toy("z", []contract.Caller{"a"})}, modulestest.Dir(n.Dir))
			require.Equal(t, "start with z, runner, stop with z, start with z, runner, stop with z, start with z", book.read(t))
		})
	}
}

func TestShutdownerStopsTheTestNode(t *testing.T) {
	t.Parallel()
	var shutdowner fx.Shutdowner
	stopped := make(chan struct{})
	modulestest.Start(t, modulestest.InProcess, []modules.Module{toy("a", nil, fx.Populate(&shutdowner),
		modules.Run(func() modules.Runner { return stopper(func() { close(stopped) }) }))})
	require.NoError(t, shutdowner.Shutdown())
	<-stopped
}

func TestSlowStopNamesTheModuleAndSparesTheOthers(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	defer close(release)
	runner := toy("b", nil, modules.Run(func() modules.Runner { return stopper(func() { <-release }) }))
	hook := toy("c", nil, fx.Invoke(func(l fx.Lifecycle) { l.Append(fx.StopHook(func() { <-release })) }))
	runner = runner.With(modules.StopTimeout(20 * time.Millisecond))
	hook = hook.With(modules.StopTimeout(30 * time.Millisecond))
	failing := toy("d", nil, fx.Invoke(func(l fx.Lifecycle) { l.Append(fx.StopHook(func() error { return errors.New("no flush") })) }))
	last := errors.New("the hook of a has not run")
	h, _ := startHost(t, runner, hook, failing, toy("a", nil, withNotebook(), fx.Invoke(func(l fx.Lifecycle, b *notebook) {
		l.Append(fx.StopHook(func(ctx context.Context) { last = b.write(ctx, "stop") }))
	})))

	err := h.Shutdown(t.Context())
	require.ErrorContains(t, err, "module b did not stop within 20ms: its Runner has not returned")
	require.ErrorContains(t, err, "module c did not stop within 30ms: an OnStop hook has not returned")
	require.ErrorContains(t, err, "module d: OnStop hook: no flush")
	require.NoError(t, last)
}

func TestFailedRestartCanBeRepeated(t *testing.T) {
	t.Parallel()
	for want, fail := range map[string]func(fx.Lifecycle) error{
		"module a: no luck":        func(fx.Lifecycle) error { return errors.New("no luck") },
		`module a: panic: "twice"`: func(fx.Lifecycle) error { panic("twice") },
		"start module a: OnStart hook: panic: no luck, at ": func(l fx.Lifecycle) error {
			l.Append(fx.StartHook(func() { panic("no luck") }))
			return nil
		},
		"start module a: OnStart hook: no luck": func(l fx.Lifecycle) error {
			l.Append(fx.StartHook(func() error { return errors.New("no luck") }))
			return nil
		},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			runs := 0
			var link rpc.Link
			h, registry := startHost(t, toy("b", nil, fx.Populate(&link)), toy("a", []contract.Caller{"b"}, withNotebook(),
				fx.Invoke(func(l fx.Lifecycle, _ *notebook) error {
					if runs++; runs == 2 {
						return fail(l)
					}
					return nil
				})))
			ask := rpc.Bind(link, method("a", "b"))
			modulestest.Refused(t, h.StartModules(t.Context(), "a"), status.Conflict, "module_running")
			modulestest.Refused(t, h.StopModules(t.Context(), "x"), status.NotFound, "module_not_here")

			require.NoError(t, h.StopModules(t.Context(), "a"))
			require.ErrorContains(t, h.StartModules(t.Context(), "a"), want)
			faults := h.Check(t.Context())
			require.Len(t, faults, 1)
			require.ErrorContains(t, faults["a"], "the module is stopped: "+want)
			_, err := ask(t.Context(), ping{})
			modulestest.Refused(t, err, status.Unavailable, "module_unavailable")

			require.NoError(t, h.StartModules(t.Context(), "a"))
			require.Empty(t, h.Check(t.Context()))
			_, err = ask(t.Context(), ping{})
			require.NoError(t, err)
			_, err = registry.Gather()
			require.NoError(t, err)
		})
	}
}

func TestRegistererGathersTheNodesMetrics(t *testing.T) {
	t.Parallel()
	var r prometheus.Registerer
	_, registry := startHost(t, toy("a", nil, fx.Populate(&r)))
	registry.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: "a_first"}))
	require.Implements(t, (*prometheus.Gatherer)(nil), r)
	families, err := r.(prometheus.Gatherer).Gather()
	require.NoError(t, err)
	require.Equal(t, "a_first", families[0].GetName())
}

func TestMetricsEndWithTheRun(t *testing.T) {
	t.Parallel()
	var runs atomic.Int64
	counting := func(name string) modules.Module {
		return toy(name, nil, fx.Invoke(func(r prometheus.Registerer) {
			run := int(runs.Add(1))
			r.MustRegister(prometheus.NewGauge(prometheus.GaugeOpts{Name: name + "_own"}),
				capacity.Collector(func() []capacity.Use { return []capacity.Use{{Resource: name, Used: run, Limit: 9}} }))
			common := prometheus.NewCounterVec(prometheus.CounterOpts{Name: "common_total"}, []string{"module"})
			if there, ok := errors.AsType[prometheus.AlreadyRegisteredError](r.Register(common)); ok {
				common = there.ExistingCollector.(*prometheus.CounterVec)
			}
			common.WithLabelValues(name).Inc()
		}))
	}
	h, registry := startHost(t, counting("a"), counting("b"))
	series := func(names ...string) (n int) {
		families, err := registry.Gather()
		require.NoError(t, err)
		for _, f := range families {
			if slices.Contains(names, f.GetName()) {
				n += len(f.GetMetric())
			}
		}
		return n
	}
	require.NoError(t, h.StopModules(t.Context(), "a"))
	require.Equal(t, []int{0, 1, 1, 2}, []int{series("a_own"), series("b_own"), series("holon_capacity_used"), series("common_total")},
		"b still counts in the collector that a registered")
	require.NoError(t, h.StartModules(t.Context(), "a"))
	require.Equal(t, []int{1, 2}, []int{series("a_own"), series("holon_capacity_used")})
	require.NoError(t, h.StopModules(t.Context(), "a", "b"))
	require.Zero(t, series("a_own", "b_own", "holon_capacity_used", "common_total"))
}

func TestCancelledStartUndoesEarlierHooks(t *testing.T) {
	t.Parallel()
	const starts = 200
	var cancel context.CancelFunc
	var undone atomic.Int64
	h, _, err := wireHost(t, slog.New(slog.DiscardHandler), toy("a", nil, fx.Invoke(func(l fx.Lifecycle) {
		l.Append(fx.StopHook(func() { undone.Add(1) }))
		l.Append(fx.StartHook(func() error { cancel(); return context.Canceled }))
	})))
	require.NoError(t, err)
	for range starts {
		var ctx context.Context
		ctx, cancel = context.WithCancel(t.Context())
		require.ErrorIs(t, h.StartModules(ctx, "a"), context.Canceled)
		cancel()
	}
	require.EqualValues(t, starts, undone.Load())
}

func TestSchedulesBesideAStoppedModule(t *testing.T) {
	t.Parallel()
	scheduled := func(name string) modules.Module {
		return toy(name, nil, withNotebook(), modules.Schedules(func() []schedule.Schedule {
			return []schedule.Schedule{{Name: name + ".tick", Cron: "@daily", Run: func(context.Context) error { return nil }}}
		}))
	}
	h, _ := startHost(t, scheduled("a"), scheduled("b"))
	require.NoError(t, h.StopModules(t.Context(), "a"))
	all, err := h.Schedules(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 1)
	require.False(t, h.RunSchedule("a.tick"))
	require.True(t, h.RunSchedule("b.tick"))
}

// starter is a runner that only starts.
type starter func()

func (s starter) Start(context.Context) error { s(); return nil }
func (starter) Stop()                         {}

// A stopping node waits for a restart in progress, and must still have time to stop its other modules and close their databases.
func TestCancelledStartGivesUpARunnerThatHangs(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	defer close(release)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	a := toy("a", nil, modules.Run(func() modules.Runner { return starter(func() { cancel(); <-release }) }))
	a = a.With(modules.StopTimeout(20 * time.Millisecond))
	h, _, err := wireHost(t, slog.New(slog.DiscardHandler), a)
	require.NoError(t, err)
	require.ErrorContains(t, h.StartModules(ctx, "a"), "start module a: its Runner has not returned from Start")
}

func TestSecondRegistrationInTheDefaultRegistryIsRefused(t *testing.T) {
	t.Parallel()
	counter := prometheus.NewCounter(prometheus.CounterOpts{Name: "made_twice_total"})
	t.Cleanup(func() { prometheus.Unregister(counter) })
	a := modules.New(contract.Contract{Module: "a"}, fx.Invoke(func() { prometheus.MustRegister(counter) }))
	const want = "module a: a constructor registers a metric that exists already; constructors run again at each restart, so take a prometheus.Registerer"

	h, _ := startHost(t, a)
	require.NoError(t, h.StopModules(t.Context(), "a"))
	require.ErrorContains(t, h.StartModules(t.Context(), "a"), want)

	_, _, err := wireHost(t, slog.New(slog.DiscardHandler), a)
	require.ErrorContains(t, err, want)
}
