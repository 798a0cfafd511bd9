package modules_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"holon/modules/mail"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

var (
	errDown      = status.New(status.Unavailable, "", "down")
	errKeyReused = status.New(status.Invalid, keyReused, "another request")
)

// withArgs turns a step into one that takes arguments, and ignores them.
func withArgs[A any](step steps.Func) func(context.Context, contract.Once, A) error {
	return func(ctx context.Context, once contract.Once, _ A) error { return step(ctx, once) }
}

func execStep(r *steps.Run, name string, step steps.Func, options ...steps.Option) error {
	return steps.Exec(r, name, withArgs[string](step), name, options...)
}

func undoWith(undo steps.Func) steps.Option { return steps.Undo(withArgs[string](undo)) }

func failWith(err error) steps.Func { return func(context.Context, contract.Once) error { return err } }

// another returns a further run in the same test.
func (x *trip) another(name string) *trip {
	other := x.newTrip(x.t)
	other.key += "/" + name
	return other
}

// requireParked drops the run afterwards.
func (x *trip) requireParked(d time.Duration, attempts, problem string) {
	x.t.Helper()
	require.Contains(x.t, x.after(d, steps.Parked, attempts).Problem, problem)
	require.NoError(x.t, x.operate("drop"))
}

// quotaError matches errNoResponse by a method.
type quotaError struct{ Left int }

func (quotaError) Error() string        { return "over quota" }
func (quotaError) Is(target error) bool { return target == errNoResponse }

// examine returns all that ordinary code finds out about an error.
func examine(err error) string {
	var found []any
	for _, target := range []error{errNoResponse, errFullyBooked, sql.ErrNoRows, fs.ErrNotExist, context.DeadlineExceeded, mail.ErrUndeliverable} {
		found = append(found, errors.Is(err, target))
	}
	quota, _ := errors.AsType[quotaError](err)
	fromServer, _ := errors.AsType[*pgconn.PgError](err)
	_, hasStatus := errors.AsType[*status.Error](err)
	found = append(found, errors.As(err, new(interface{ RetryIn() time.Duration })))
	return fmt.Sprint(found, quota.Left, fromServer, hasStatus, status.From(err).Name())
}

var failureCases = map[string]func(t *testing.T, x *trip){
	"a step with nothing to undo returns its last error, anywhere": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			_ = x.do(r, "a")
			err := execStep(r, "mail", x.step("mail", errNoResponse, errNoResponse, sql.ErrNoRows))
			_ = execStep(r, "charge", x.step("charge"), steps.Final())
			return execStep(r, "log", x.step(err.Error()))
		})
		x.after(2*time.Minute, steps.Done, "a mail mail mail charge sql: no rows in result set")
	},
	"a reused key in a first attempt undoes the run": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error { return x.do(r, "pay", errKeyReused) })
		x.after(0, steps.Undone, "pay -pay")
	},
	"a reused key in a retry parks the run": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error { return x.do(r, "pay", errNoResponse, errKeyReused) })
		require.Contains(t, x.after(time.Minute, steps.Parked, "pay pay").Problem, "an earlier attempt")
		require.NoError(t, x.operate("resume"))
		x.after(0, steps.Done, "pay pay pay")
	},
	"a reused key in a retry does not reach the function": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			_ = x.do(r, "a")
			return execStep(r, "pay", x.step("pay", errNoResponse, errKeyReused))
		})
		x.after(2*time.Hour, steps.Parked, "a pay pay")
		require.NoError(t, x.operate("cancel"))
		x.after(0, steps.Undone, "a pay pay -a")
	},
	"a last error that the function returns undoes the run": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			_ = x.do(r, "a")
			return fmt.Errorf("mail: %w", execStep(r, "mail", failWith(status.New(status.PermissionDenied, "", "a secret")), steps.Retry()))
		})
		require.Equal(t, "step_failed", x.after(0, steps.Undone, "a -a").Reason)
		err := bookTrip.Wait(t.Context(), x.store, x.key, nil)
		requireReason(t, "run_undone", err)
		require.NotContains(t, err.Error(), "a secret")
	},
	"a step with an undo returns its last error if asked": func(t *testing.T, x *trip) {
		undo := steps.Undo(withArgs[string](x.step("-a", errNoResponse)))
		x.start(func(r *steps.Run) error {
			_ = execStep(r, "a", x.step("a", events.ErrPermanent), undo, steps.Retry(time.Hour), steps.ReturnError())
			return x.do(r, "b", errFullyBooked)
		})
		x.after(time.Minute, steps.Undone, "a b -b -a -a")
	},
	"a final step with an unknown outcome is never undone": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return cmp.Or(x.do(r, "a"), execStep(r, "ship", x.step("ship", errNoResponse), steps.Final(), steps.Retry(), steps.ReturnError()))
		})
		x.after(2*time.Hour, steps.Parked, "a ship")
		require.NoError(t, x.operate("resume"))
		x.after(0, steps.Done, "a ship ship")
	},
	"a step has its own retries and timeout, and knows its attempt": func(t *testing.T, x *trip) {
		step := func(ctx context.Context, _ contract.Once) error {
			deadline, _ := ctx.Deadline()
			a := events.AttemptOf(ctx)
			name := fmt.Sprint(a.Number, ",", a.Last, ",", time.Until(deadline).Round(time.Minute).Minutes())
			return x.step(name, errNoResponse)(ctx, contract.Once{Key: name})
		}
		x.start(func(r *steps.Run) error {
			return execStep(r, "a", step, steps.Retry(10*time.Minute), steps.Timeout(5*time.Minute))
		})
		x.after(9*time.Minute, steps.Waiting, "1,false,5")
		x.after(time.Minute, steps.Undone, "1,false,5 2,true,5")
	},
	"a bug parks the run, and undoes nothing": func(t *testing.T, x *trip) {
		panics := func(context.Context, contract.Once) error { panic("oops") }
		for problem, step := range map[string]func(*steps.Run) error{
			"has a bug: panic: oops": func(r *steps.Run) error { return execStep(r, "b", panics, undoWith(x.step("-b"))) },
			"panic: oops": func(r *steps.Run) error {
				return execStep(r, "b", panics, steps.Retry(2*time.Hour)) // the deadline comes first
			},
			"panic in a write function": func(r *steps.Run) error {
				return execStep(r, "b", func(ctx context.Context, once contract.Once) error {
					return storage.Transact(ctx, x.db, func(ctx context.Context) error { return panics(ctx, once) })
				})
			},
			"over 256 KiB":        func(r *steps.Run) error { _, err := resultOf(r, strings.Repeat("x", 300_000)); return err },
			"that takes a string": func(r *steps.Run) error { return execStep(r, "b", panics, steps.Undo(withArgs[int](panics))) },
			"both Undo and Final": func(r *steps.Run) error {
				return execStep(r, "b", panics, steps.Undo(withArgs[string](panics)), steps.Final())
			},
			"list the pauses": func(r *steps.Run) error { return execStep(r, "b", panics, steps.Retry(3)) },
			"give it a unit":  func(r *steps.Run) error { return execStep(r, "b", panics, steps.Timeout(30)) },
			"the arguments of b": func(r *steps.Run) error {
				return steps.Exec(r, "b", withArgs[struct{ id int }](panics), struct{ id int }{1})
			},
			"needs at least one topic": func(r *steps.Run) error { _, err := steps.AwaitFirst(r, 0); return err },
		} {
			x := x.another(problem)
			x.start(func(r *steps.Run) error { return cmp.Or(x.do(r, "a"), step(r)) })
			x.requireParked(3*time.Hour, "a", problem)
		}
	},
	"a run goes on once its bug is mended": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return execStep(r, "a", func(context.Context, contract.Once) error { panic("oops") })
		})
		x.after(2*time.Minute, steps.Parked, "")
		requireReason(t, "run_parked", bookTrip.Wait(t.Context(), x.store, x.key, nil))
		x.deploy(func(r *steps.Run) error { return execStep(r, "a", x.step("a")) })
		require.NoError(t, x.operate("resume"))
		x.after(0, steps.Done, "a")
	},
	"a recorded error answers as the error itself does": func(t *testing.T, x *trip) {
		_, errNoFile := os.Open("/no/such/file")
		for i, original := range []error{
			errNoResponse, errFullyBooked, errNoFile, context.DeadlineExceeded, errors.New("no response"), fmt.Errorf("pay: %w", quotaError{7}),
			errFullyBooked.WithCause(sql.ErrNoRows), errors.Join(errFullyBooked, mail.ErrUndeliverable), status.Wrap(&pgconn.PgError{Code: "23505"}),
		} {
			x := x.another(fmt.Sprint(i))
			x.start(func(r *steps.Run) error {
				found := examine(execStep(r, "a", failWith(original), steps.Retry()))
				r.Sleep(time.Minute)
				return x.do(r, found)
			})
			x.after(time.Minute, steps.Done, examine(original))
		}
	},
	"an error that is first examined after a wait answers too": func(t *testing.T, x *trip) {
		_, errNoFile := os.Open("/no/such/file")
		original := errors.Join(errNoFile, sql.ErrNoRows, &pgconn.PgError{Code: "23505"})
		x.start(func(r *steps.Run) error {
			err := execStep(r, "a", failWith(events.Permanent(original)))
			r.Sleep(time.Minute)
			return x.do(r, examine(err))
		})
		x.after(time.Minute, steps.Done, examine(original))
	},
	"a question that the record cannot answer parks": func(t *testing.T, x *trip) {
		twin := errors.New("over quota")
		original := errors.Join(quotaError{}, twin, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded})
		for name, ask := range map[string]func(*steps.Run, error) bool{
			"twins": func(_ *steps.Run, err error) bool {
				return errors.Is(err, errors.New("over quota")) || errors.Is(err, twin)
			},
			"a twin after a wait": func(r *steps.Run, err error) bool {
				r.Sleep(time.Minute)
				return errors.Is(err, errors.New("over quota"))
			},
			"twins around a wait": func(r *steps.Run, err error) bool {
				isOther := errors.Is(err, errors.New("over quota"))
				r.Sleep(time.Minute)
				return isOther || errors.Is(err, twin)
			},
			"in a step": func(r *steps.Run, err error) bool {
				return execStep(r, "b", func(context.Context, contract.Once) error { _ = errors.Is(err, errNoResponse); return nil }) == nil
			},
			"interface":    func(_ *steps.Run, err error) bool { return errors.As(err, new(net.Error)) },
			"lost fields":  func(_ *steps.Run, err error) bool { return errors.As(err, new(*net.OpError)) },
			"after a wait": func(r *steps.Run, err error) bool { r.Sleep(time.Minute); return errors.Is(err, errNoResponse) },
		} {
			x := x.another(name)
			x.start(func(r *steps.Run) error {
				return x.do(r, fmt.Sprint(ask(r, execStep(r, "a", failWith(original), steps.Retry()))))
			})
			x.after(time.Minute, steps.Parked, "")
			require.NoError(t, x.operate("resume"))
			x.requireParked(0, "", "cannot answer errors.")
		}
	},
	"a run in an outage is in the backlog, holds up no other, and is canceled at once": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error { return execStep(r, "a", failWith(errDown), undoWith(x.step("-a"))) })
		x.after(30*time.Minute, steps.Waiting, "")
		x.node.AwaitEvents(t)
		open := 0
		for _, b := range must(x.node.Events().Backlog(t.Context())) {
			open += b.Open
		}
		require.Equal(t, 1, open)
		healthy := x.another("healthy")
		healthy.start(func(r *steps.Run) error { return healthy.do(r, "b") })
		healthy.after(0, steps.Done, "b")
		require.NoError(t, x.cancel())
		x.after(0, steps.Undone, "-a")
	},
	"a run in an outage is tried before its deadline, and undone then": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error { return execStep(r, "a", failWith(errDown), undoWith(x.step("-a"))) })
		x.after(0, steps.Waiting, "")
		timer := must(x.node.Events().Timers(t.Context(), "", x.key, 1))[0]
		require.LessOrEqual(t, time.Until(timer.Due), 30*time.Minute)
		require.Equal(t, "deadline_exceeded", x.after(time.Hour, steps.Undone, "-a").Reason)
	},
	"a failed run starts again, with other keys": func(t *testing.T, x *trip) {
		restart := func() (started bool) {
			require.NoError(t, storage.Transact(t.Context(), x.db, func(ctx context.Context) (err error) {
				require.ErrorContains(t, bookTrip.Wait(ctx, x.store, x.key, nil), "inside a transaction")
				started, err = bookTrip.Restart(ctx, x.store, x.key)
				return err
			}))
			return started
		}
		deploy := func(name string, err error) {
			x.deploy(func(r *steps.Run) error { return cmp.Or(takeManySteps(r), execStep(r, "a", x.step(name, err))) })
		}
		deploy("first", errFullyBooked)
		require.True(t, restart())
		require.ErrorIs(t, bookTrip.Wait(t.Context(), x.store, x.key, nil), errFullyBooked)
		deploy("second", errFullyBooked)
		require.True(t, restart())
		x.after(2*time.Hour, steps.Undone, "first second")
		deploy("third", nil)
		require.NoError(t, x.operate("restart"))
		x.after(0, steps.Done, "first second third")
		require.False(t, restart())
		requireReason(t, "run_not_failed", x.operate("restart"))
		require.ErrorContains(t, bookTrip.Wait(t.Context(), x.store, x.key, new(int)), "no result")
	},
}

func TestUndoneRunsAreLoggedAndCounted(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	m := new(tripModule)
	m.node = modulestest.Start(t, modulestest.InProcess, m.declare(), modulestest.Log(slog.New(slog.NewTextHandler(&log, nil))))
	x := m.newTrip(t)
	x.start(func(r *steps.Run) error { return x.do(r, "a", errDown, errDown, events.Permanent(errNoResponse)) })
	x.after(time.Minute, steps.Undone, "a a a -a")
	counts := make(map[string]int)
	for _, family := range must(m.node.Metrics.Gather()) {
		for _, series := range family.GetMetric() {
			if family.GetName() == "holon_flow_runs_undone_total" {
				counts[series.GetLabel()[2].GetValue()] = int(series.GetCounter().GetValue())
			}
		}
	}
	require.Equal(t, map[string]int{"step_failed": 1, "error": 0, "deadline_exceeded": 0, "canceled": 0, "refused": 0}, counts)
	m.node.Stop()
	require.Regexp(t, `WARN msg="a run of a flow is undone".* reason=step_failed .*no response`, log.String())
	require.Equal(t, 1, strings.Count(log.String(), "a step of a flow has failed"), "an outage is not logged for each attempt")
}

// The runs that misbehave outnumber the flow's places.
func TestMisbehavingRunsHoldUpNoOther(t *testing.T) {
	testenv.Concurrent(t)
	t.Parallel()
	m := new(tripModule)
	shortLimits := modulestest.Delivery(func(s *model.Settings) { s.Timeout = 3 * time.Second })
	m.node = modulestest.Start(t, modulestest.InProcess, m.declare(), shortLimits, modulestest.AllowParkedRuns())
	released := make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	defer release()
	x := m.newTrip(t)
	problems := make(map[*trip]string)
	start := func(problem string, body func(*steps.Run) error) *trip {
		run := x.another(fmt.Sprint(len(problems)))
		problems[run] = problem
		run.start(body)
		return run
	}
	for range 65 {
		start("use steps.AwaitFirst", func(r *steps.Run) error {
			for range 2 {
				go func() { _, _ = steps.Await(r, tripAnswered, 0) }()
			}
			<-released
			return nil
		})
	}
	start("has been blocked", func(*steps.Run) error { <-released; return nil })
	start("has been blocked", func(r *steps.Run) error {
		_, err := steps.AwaitFirst(r, 0, steps.Event(tripAnswered, nil).If(func(tripEvent) bool { <-released; return true }))
		return err
	}).answer("")
	var calls atomic.Int32
	stuck := start("ignores its context", func(r *steps.Run) error {
		return execStep(r, "a", func(context.Context, contract.Once) error {
			calls.Add(1)
			<-released
			return nil
		}, steps.Timeout(time.Millisecond))
	})
	x.start(func(r *steps.Run) error { return x.do(r, "a") })
	x.after(0, steps.Done, "a")
	for run, problem := range problems {
		require.Contains(t, must(bookTrip.State(t.Context(), x.store, run.key)).Problem, problem)
	}
	release()
	require.Eventually(t, func() bool { return bookTrip.Wait(t.Context(), x.store, stuck.key, nil) == nil }, time.Minute, 10*time.Millisecond)
	require.EqualValues(t, 1, calls.Load())
}
