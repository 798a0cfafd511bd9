package modules_test

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/work/flow"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

// payAll takes a step for each payee, whose name is only its position.
func payAll(r *steps.Run, payees []string, pay func(string) steps.Func, options ...steps.Option) error {
	step := func(ctx context.Context, once contract.Once, payee string) error { return pay(payee)(ctx, once) }
	for i, payee := range payees {
		if err := steps.Exec(r, fmt.Sprint("pay ", i), step, payee, options...); err != nil {
			return err
		}
	}
	return nil
}

// rotatingOrder stands for the keys of a map. Each call returns another order.
func rotatingOrder(names string) func() []string {
	var calls atomic.Int32
	return func() []string {
		all := strings.Fields(names)
		first := int(calls.Add(1)-1) % len(all)
		return slices.Concat(all[first:], all[:first])
	}
}

func (x *trip) refund(ctx context.Context, once contract.Once, payee string) error {
	return x.step("-"+payee)(ctx, once)
}

// signal passes an event to the run at once.
func (x *trip) signal(ctx context.Context, text string) error {
	return storage.Transact(ctx, x.db, func(ctx context.Context) error {
		return (*flow.Store)(x.store).Signal(ctx, bookTrip.Name, x.key, tripAnswered.Name, tripEvent{Text: text})
	})
}

var productionCases = map[string]func(t *testing.T, x *trip){
	"a loop over a map pays each payee once, and a defer runs once at the end": func(t *testing.T, x *trip) {
		payees := make(map[string]bool)
		for i := range 10 {
			payees[fmt.Sprint(i)] = true
		}
		x.start(func(r *steps.Run) error {
			defer func() { _ = x.step("deferred")(t.Context(), contract.Once{Key: "none"}) }()
			return payAll(r, slices.Collect(maps.Keys(payees)), func(payee string) steps.Func { return x.step(payee) })
		})
		require.NoError(t, bookTrip.Wait(t.Context(), x.store, x.key, nil))
		require.ElementsMatch(t, slices.Collect(maps.Keys(payees)), x.attempts[:10])
		require.Equal(t, []string{"deferred"}, x.attempts[10:])
	},
	"the undos follow without a replay": func(t *testing.T, x *trip) {
		payees := rotatingOrder("a b c")
		x.start(func(r *steps.Run) error {
			return cmp.Or(payAll(r, payees(), func(payee string) steps.Func { return x.step(payee) }, steps.Undo(x.refund)), errNoResponse)
		})
		x.after(0, steps.Undone, "a b c -c -b -a")
	},
	"a cancellation during a step causes no replay": func(t *testing.T, x *trip) {
		for _, during := range []string{"b", "c"} {
			x := x.another(during)
			payees := rotatingOrder("a b c")
			pay := func(payee string) steps.Func {
				return func(ctx context.Context, once contract.Once) error {
					if payee == during {
						return cmp.Or(x.step(payee)(ctx, once), x.cancel())
					}
					return x.step(payee)(ctx, once)
				}
			}
			x.start(func(r *steps.Run) error { return payAll(r, payees(), pay, steps.Undo(x.refund)) })
			x.after(0, steps.Undone, map[string]string{"b": "a b -b -a", "c": "a b c -c -b -a"}[during])
		}
	},
	"a slow step causes no replay": func(t *testing.T, x *trip) {
		payees := rotatingOrder("a b")
		outlastLimit := func(payee string) steps.Func {
			return func(ctx context.Context, once contract.Once) error {
				<-ctx.Done()
				return x.step(payee)(ctx, once)
			}
		}
		x.start(func(r *steps.Run) error {
			return payAll(r, payees(), outlastLimit, steps.Timeout(250*time.Millisecond))
		})
		x.after(0, steps.Done, "a b")
	},
	"events that arrive during steps cause no replay, and each is taken once": func(t *testing.T, x *trip) {
		var calls, callsAtLastStep atomic.Int32
		var want []string
		for i := range 20 { // so that the run gets pages
			want = append(want, fmt.Sprint(i))
		}
		x.answer("0")
		x.answer("1")
		x.node.Advance(t, 0)
		x.start(func(r *steps.Run) error {
			calls.Add(1)
			for i := range want {
				e, _ := steps.Await(r, tripAnswered, 0)
				_ = execStep(r, e.Text, func(ctx context.Context, once contract.Once) error {
					callsAtLastStep.Store(calls.Load())
					return cmp.Or(x.step(e.Text)(ctx, once), x.signal(ctx, fmt.Sprint(i+2)))
				})
			}
			r.Sleep(time.Minute)
			e, _ := steps.Await(r, tripAnswered, 0)
			return x.do(r, e.Text)
		})
		x.after(0, steps.Waiting, strings.Join(want, " "))
		require.EqualValues(t, 1, callsAtLastStep.Load())
		x.after(time.Minute, steps.Done, strings.Join(want, " ")+" 20")
	},
	"another order after a retry parks": func(t *testing.T, x *trip) {
		payees := rotatingOrder("a b c")
		x.start(func(r *steps.Run) error {
			return payAll(r, payees(), func(payee string) steps.Func { return x.step(payee, errNoResponse) })
		})
		problem := x.after(time.Minute, steps.Parked, "a").Problem
		require.Contains(t, problem, "must not use a map's order")
		require.NotContains(t, problem, "resume", "a forced resume would pay by position")
		require.NoError(t, x.operate("drop"))
	},
	"another order after a crash parks, and a forced cancellation refunds who was paid": func(t *testing.T, x *trip) {
		payees := rotatingOrder("a crash c")
		x.start(func(r *steps.Run) error {
			return payAll(r, payees(), func(payee string) steps.Func { return x.step(payee) }, steps.Undo(x.refund))
		})
		require.Contains(t, x.after(0, steps.Parked, "a crash").Problem, "another value for args")
		require.NoError(t, x.operate("cancel"))
		x.after(0, steps.Parked, "a crash")
		require.NoError(t, x.operate("cancel --force"))
		x.after(0, steps.Undone, "a crash -crash -a")
	},
	"a forced resume in another order pays nobody twice": func(t *testing.T, x *trip) {
		inOrder := func(payees ...string) func(*steps.Run) error {
			return func(r *steps.Run) error {
				err := payAll(r, payees, func(payee string) steps.Func { return x.step(payee) })
				r.Sleep(time.Minute)
				return err
			}
		}
		x.start(inOrder("a", "b"))
		x.after(0, steps.Waiting, "a b")
		x.deploy(inOrder("c", "b", "a"))
		x.after(time.Minute, steps.Parked, "a b")
		require.NoError(t, x.operate("resume --force"))
		x.requireParked(0, "a b", "would repeat the arguments")
	},
	"a forced cancellation names the steps that it cannot undo": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error { return cmp.Or(x.do(r, "a"), x.do(r, "b", errNoResponse)) })
		x.after(0, steps.Waiting, "a b")
		x.deploy(func(r *steps.Run) error { return x.do(r, "c") })
		require.NoError(t, x.operate("cancel --force"))
		require.Contains(t, x.after(0, steps.Parked, "a b").Problem, `the skipped step "a"`)
		require.NoError(t, x.operate("cancel --force"))
		x.after(0, steps.Undone, "a b")
	},
	"another order after the retry of an undo parks": func(t *testing.T, x *trip) {
		payees := rotatingOrder("a b")
		refund := func(ctx context.Context, once contract.Once, payee string) error {
			return x.step("-"+payee, errNoResponse)(ctx, once)
		}
		x.start(func(r *steps.Run) error {
			return cmp.Or(payAll(r, payees(), func(payee string) steps.Func { return x.step(payee) }, steps.Undo(refund)), errNoResponse)
		})
		x.requireParked(time.Minute, "a b -b", "another value for args")
	},
	"a stored step without arguments keeps those of its next attempt": func(t *testing.T, x *trip) {
		payees := rotatingOrder("a a b")
		x.start(func(r *steps.Run) error {
			return payAll(r, payees()[:1], func(payee string) steps.Func { return x.step(payee, errNoResponse, errNoResponse) })
		})
		x.after(0, steps.Waiting, "a")
		must(x.db.Exec(`UPDATE holon_flow_runs SET data = replace(data, '"args":', '"unknown":') WHERE key = $1`, x.key))
		x.requireParked(2*time.Minute, "a a", "another value for args")
	},
}

func TestFlowInProduction(t *testing.T) {
	t.Parallel()
	// A run whose key has the word "crash" crashes in its second step.
	withoutReplays := fx.Decorate(func(hooks flow.TestHooks) flow.TestHooks {
		hooks.IsStrict = false
		hooks.Crash = func(_, key string, position int, _ steps.Step) bool {
			return strings.Contains(key, "crash") && position == 2
		}
		return hooks
	})
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.InProcess.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != modulestest.InProcess {
				testenv.Slow(t)
			}
			t.Parallel()
			m := new(tripModule)
			m.node = modulestest.Start(t, mode, []modules.Module{m.declare()[0].With(withoutReplays)}, modulestest.AllowParkedRuns(),
				modulestest.Delivery(func(s *model.Settings) { s.Timeout = 3 * time.Second }))
			for name, test := range productionCases {
				t.Run(name, func(t *testing.T) { test(t, m.newTrip(t)) })
			}
		})
	}
}

func TestStopInterruptsNoShortStep(t *testing.T) {
	t.Parallel()
	m := new(tripModule)
	m.node = modulestest.Start(t, modulestest.InProcess, m.declare())
	x := m.newTrip(t)
	hasBegun := make(chan struct{})
	x.start(func(r *steps.Run) error {
		err := execStep(r, "a", func(ctx context.Context, once contract.Once) error {
			close(hasBegun)
			require.Eventually(t, func() bool { return jobs.HasStopBegun(ctx) }, time.Minute, time.Millisecond)
			return x.step("a")(ctx, once)
		})
		return cmp.Or(err, execStep(r, "b", func(ctx context.Context, once contract.Once) error {
			return x.step(fmt.Sprint("stopping=", jobs.HasStopBegun(ctx)))(ctx, once)
		}))
	})
	<-hasBegun
	m.node.Restart(t, "trip")
	x.after(0, steps.Done, "a stopping=false")
}
