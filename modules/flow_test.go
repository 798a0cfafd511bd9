package modules_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"uuid"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/work/flow"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

type tripEvent struct{ Trip, Text string }

var (
	tripAnswered = contract.Topic[tripEvent]{Name: "trip.answered", Schema: 1, Key: func(e tripEvent) string { return e.Trip }}
	bookTrip     = steps.Flow[string]{Name: "trip.book", Key: func(key string) string { return key }, Deadline: time.Hour, Keep: 24 * time.Hour,
		Retry: []time.Duration{time.Minute, time.Minute}}
	errFullyBooked = status.New(status.Conflict, "fully_booked", "no room is free").With("hotel", "Ritz")
	errNoResponse  = errors.New("no response")
)

// tripModule is a module whose flow has another function for each key.
type tripModule struct {
	node   *modulestest.Node
	db     *sql.DB
	outbox *events.Outbox
	store  *steps.Store
	admin  flow.Admin
	bodies sync.Map
}

func (m *tripModule) declare() []modules.Module {
	return []modules.Module{modules.New(contract.Contract{Module: "trip", Major: 1, Topics: []contract.AnyTopic{tripAnswered}}, modules.Database(nil),
		modules.Flow(bookTrip, func(r *steps.Run, key string) error {
			body, _ := m.bodies.Load(key)
			return body.(func(*steps.Run) error)(r)
		}, modules.Signal(tripAnswered, tripAnswered.Key)), m.populate())}
}

func (m *tripModule) populate() fx.Option {
	return fx.Invoke(func(db *sql.DB, o *events.Outbox, s *steps.Store, u *flow.Upkeep) {
		m.db, m.outbox, m.store, m.admin = db, o, s, flow.Admin{u}
	})
}

// trip is one run, with a log of its steps' attempts.
type trip struct {
	*tripModule
	t   *testing.T
	key string

	mu       sync.Mutex
	attempts []string
	keys     map[string]string
}

func (m *tripModule) newTrip(t *testing.T) *trip {
	return &trip{tripModule: m, t: t, key: t.Name(), keys: make(map[string]string)}
}

// step returns a function whose first attempts fail with errs. It logs an attempt as "wrong key" unless only this step has its key.
func (x *trip) step(name string, errs ...error) steps.Func {
	return func(_ context.Context, once contract.Once) error {
		x.mu.Lock()
		defer x.mu.Unlock()
		earlier := len(slices.DeleteFunc(slices.Clone(x.attempts), func(other string) bool { return other != name }))
		if owner, isUsed := x.keys[once.Key]; once.Key == "" || isUsed != (earlier > 0) || isUsed && owner != name {
			x.attempts = append(x.attempts, "wrong key")
		}
		if x.attempts, x.keys[once.Key] = append(x.attempts, name), name; earlier < len(errs) {
			return errs[earlier]
		}
		return nil
	}
}

// do takes a step whose undo is logged with a minus.
func (x *trip) do(r *steps.Run, name string, errs ...error) error {
	return execStep(r, name, x.step(name, errs...), undoWith(x.step("-"+name)))
}

func (x *trip) deploy(body func(*steps.Run) error) { x.bodies.Store(x.key, body) }

func (x *trip) tryStart(ctx context.Context) (started bool, err error) {
	err = storage.Transact(ctx, x.db, func(ctx context.Context) (err error) {
		started, err = bookTrip.Start(ctx, x.store, x.key)
		return err
	})
	return started, err
}

func (x *trip) start(body func(*steps.Run) error) {
	x.deploy(body)
	started, err := x.tryStart(x.t.Context())
	require.NoError(x.t, err)
	require.True(x.t, started)
}

func (x *trip) answer(text string) {
	require.NoError(x.t, storage.Transact(x.t.Context(), x.db, func(ctx context.Context) error {
		return x.outbox.Publish(ctx, tripAnswered.Fact(tripEvent{x.key, text}))
	}))
}

func (x *trip) cancel() error { return bookTrip.Cancel(x.t.Context(), x.store, x.key) }

func (x *trip) operate(verb string) error {
	_, err := x.admin.Change(x.t.Context(), verb, bookTrip.Name, x.key)
	return err
}

// after lets time pass, and checks the run's status and all attempts so far.
func (x *trip) after(d time.Duration, want steps.Status, attempts string) steps.State {
	x.t.Helper()
	x.node.Advance(x.t, d)
	s, err := bookTrip.State(x.t.Context(), x.store, x.key)
	require.NoError(x.t, err)
	x.mu.Lock()
	defer x.mu.Unlock()
	require.Equal(x.t, string(want)+": "+attempts, string(s.Status)+": "+strings.Join(x.attempts, " "), "%+v", s)
	return s
}

func requireReason(t *testing.T, reason string, err error) {
	t.Helper()
	require.Error(t, err)
	require.Equal(t, reason, status.From(err).Name(), err)
}

func resultOf[T any](r *steps.Run, value T) (T, error) {
	return steps.Call(r, "quote", func(context.Context, contract.Once, struct{}) (T, error) { return value, nil }, struct{}{})
}

var flowCases = map[string]func(t *testing.T, x *trip){
	"results and refusals are recorded, and outlast a restart": func(t *testing.T, x *trip) {
		var calls atomic.Int64
		x.start(func(r *steps.Run) error {
			price, _ := steps.Call(r, "quote", func(context.Context, contract.Once, struct{}) (int64, error) { return calls.Add(1), nil }, struct{}{})
			refusal := x.do(r, "a", fmt.Errorf("book: %w", errFullyBooked))
			r.Sleep(10 * time.Minute)
			return x.do(r, fmt.Sprint(price, ",", errors.Is(refusal, errFullyBooked), ",", status.From(refusal).Details["hotel"]))
		})
		x.after(9*time.Minute, steps.Waiting, "a")
		x.node.Restart(t, "trip")
		x.after(time.Minute, steps.Done, "a 1,true,Ritz")
		requireReason(t, "too_late", x.cancel())
	},
	"a run starts with its transaction, once for a key, until it is deleted": func(t *testing.T, x *trip) {
		_, err := bookTrip.Start(t.Context(), x.store, x.key)
		require.ErrorContains(t, err, "not inside a transaction")
		require.ErrorIs(t, storage.Transact(t.Context(), x.db, func(ctx context.Context) error {
			_, err := bookTrip.Start(ctx, x.store, x.key)
			return cmp.Or(err, errNoResponse)
		}), errNoResponse)
		requireReason(t, "run_not_found", x.cancel())
		x.deploy(func(r *steps.Run) error { return x.do(r, "a") })
		var starts atomic.Int32
		var starting sync.WaitGroup
		errs := make([]error, 8)
		for i := range errs {
			starting.Go(func() {
				var started bool
				if started, errs[i] = x.tryStart(t.Context()); started {
					starts.Add(1)
				}
			})
		}
		starting.Wait()
		require.NoError(t, errors.Join(errs...))
		require.EqualValues(t, 1, starts.Load())
		x.after(23*time.Hour, steps.Done, "a")
		x.node.Advance(t, time.Hour)
		x.start(func(r *steps.Run) error { return execStep(r, "a", x.step("again"), steps.Final()) })
		x.after(0, steps.Done, "a again")
		x.key = ""
		_, err = x.tryStart(t.Context())
		requireReason(t, "invalid", err)
		for _, x.key = range []string{"", "a\x00", "\xff"} {
			requireReason(t, "run_not_found", x.cancel())
		}
	},
	"a failure undoes in reverse": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			r.Undo("start", x.step("-start"))
			return cmp.Or(x.do(r, "a"), x.do(r, "b"), execStep(r, "c", x.step("c", errFullyBooked), steps.Final()))
		})
		require.Equal(t, "fully_booked", x.after(0, steps.Undone, "a b c -b -a -start").Reason)
	},
	"an unknown outcome is undone, although the function ignores errors": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			defer func() { _ = recover() }()
			_, _ = x.do(r, "a", errNoResponse, context.DeadlineExceeded, errNoResponse), x.do(r, "b")
			return nil
		})
		x.after(time.Minute, steps.Waiting, "a a")
		s := x.after(time.Minute, steps.Undone, "a a a -a")
		require.Equal(t, steps.Step{Kind: "do", Name: "a", Status: steps.Abandoned, Attempts: 3, Error: "no response", Began: s.Steps[0].Began}, s.Steps[0])
	},
	"an outage uses no retries, and does not delay the deadline": func(t *testing.T, x *trip) {
		down := status.New(status.Unavailable, "", "down")
		x.start(func(r *steps.Run) error { return x.do(r, "a", down, down, down, events.RetryAfter(nil, 5*time.Hour)) })
		x.after(59*time.Minute, steps.Waiting, "a a a a")
		require.Equal(t, "deadline_exceeded", x.after(time.Minute, steps.Undone, "a a a a -a").Reason)
	},
	"an undo outlasts an outage of any length": func(t *testing.T, x *trip) {
		down := status.New(status.Unavailable, "", "down")
		x.start(func(r *steps.Run) error {
			r.Undo("a", x.step("-a", events.RetryAfter(nil, 24*time.Hour), down, down, down))
			return errNoResponse
		})
		x.after(25*time.Hour, steps.Undone, "-a -a -a -a -a")
	},
	"the deadline ends the context of a step": func(t *testing.T, x *trip) {
		var left atomic.Int64
		x.start(func(r *steps.Run) error {
			r.Sleep(time.Hour - 15*time.Second)
			return execStep(r, "a", func(ctx context.Context, _ contract.Once) error {
				deadline, _ := ctx.Deadline()
				left.Store(int64(time.Until(deadline)))
				return nil
			})
		})
		x.after(time.Hour, steps.Done, "")
		require.LessOrEqual(t, time.Duration(left.Load()), 15*time.Second)
	},
	"a step without an undo outlasts the deadline and a cancellation": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return cmp.Or(x.do(r, "a"), execStep(r, "ship", x.step("ship", events.RetryAfter(nil, 2*time.Hour)), steps.Final()),
				execStep(r, "mail", x.step("mail", errFullyBooked), steps.Final()))
		})
		x.after(90*time.Minute, steps.Waiting, "a ship")
		requireReason(t, "run_undecided", x.cancel())
		require.Contains(t, x.after(time.Hour, steps.Parked, "a ship ship mail").Problem, `after the step "ship"`)
		requireReason(t, "too_late", x.operate("cancel"))
		require.NoError(t, x.operate("resume"))
		x.after(0, steps.Done, "a ship ship mail mail")
	},
	"only an operator gives up a step without an undo": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return cmp.Or(x.do(r, "a"), execStep(r, "ship", x.step("ship", status.New(status.Conflict, "reply_incompatible", "done")), steps.Final()))
		})
		x.after(0, steps.Parked, "a ship")
		requireReason(t, "run_undecided", x.cancel())
		_, err := x.admin.Change(t.Context(), "cancel", bookTrip.Name, "")
		requireReason(t, "run_undecided", err)
		require.NoError(t, x.operate("cancel"))
		x.after(0, steps.Undone, "a ship -a")
	},
	"an operator parks a run whose final step meets an outage, and can then cancel it": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return cmp.Or(x.do(r, "a"), execStep(r, "ship", failWith(errDown), steps.Final()))
		})
		x.after(2*time.Hour, steps.Waiting, "a")
		require.ErrorContains(t, x.operate("cancel"), "holon flows park")
		require.Eventually(t, func() bool { return x.operate("park") == nil }, time.Minute, time.Millisecond) // between two attempts
		require.Contains(t, x.after(time.Hour, steps.Parked, "a").Problem, "an operator")
		require.NoError(t, x.operate("cancel"))
		x.after(0, steps.Undone, "a -a")
		requireReason(t, "too_late", x.operate("park"))
	},
	"a run is not parked during an attempt": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return execStep(r, "a", func(ctx context.Context, once contract.Once) error {
				return x.step(status.From(x.operate("park")).Name())(ctx, once)
			})
		})
		x.after(0, steps.Done, "run_undecided")
	},
	"a value that does not fit a database is retried": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return x.do(r, "a", status.New(status.Invalid, "value_does_not_fit", "too long"))
		})
		x.after(time.Minute, steps.Done, "a a")
	},
	"a run is failing only until its step succeeds": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			err := x.do(r, "a", errNoResponse)
			r.Sleep(time.Hour)
			return err
		})
		x.after(0, steps.Waiting, "a")
		require.Len(t, must(x.admin.List(t.Context(), bookTrip.Name, x.key, "failing", 10)), 1)
		x.after(time.Minute, steps.Waiting, "a a")
		require.Empty(t, must(x.admin.List(t.Context(), bookTrip.Name, x.key, "failing", 10)))
		require.NoError(t, x.cancel())
		x.after(0, steps.Undone, "a a -a")
	},
	"a step that asks for a pause is not failing": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return x.do(r, "a", events.RetryAfter(errNoResponse, time.Minute), errNoResponse)
		})
		x.after(0, steps.Waiting, "a")
		require.Empty(t, must(x.admin.List(t.Context(), bookTrip.Name, x.key, "failing", 10)))
		x.after(time.Minute, steps.Waiting, "a a")
		require.Len(t, must(x.admin.List(t.Context(), bookTrip.Name, x.key, "failing", 1)), 1)
		x.after(time.Minute, steps.Done, "a a a")
	},
	"a failed undo parks": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return cmp.Or(x.do(r, "a"), execStep(r, "b", x.step("b"), undoWith(x.step("-b", errFullyBooked, events.Permanent(errNoResponse)))),
				x.do(r, "c", errFullyBooked))
		})
		x.after(0, steps.Undoing, "a b c -c -b")
		s := x.after(30*24*time.Hour, steps.Parked, "a b c -c -b -b")
		require.Equal(t, `"undo b" has failed for the last time: no response`, s.Problem)
		require.Equal(t, map[string]int{"trip": 1}, x.admin.Parked())
		gauges := make(map[string]float64)
		for _, family := range must(x.node.Metrics.Gather()) {
			gauges[family.GetName()] = family.GetMetric()[0].GetGauge().GetValue()
		}
		require.Equal(t, 1, int(gauges["holon_flow_runs_parked"]))
		listed, err := x.admin.List(t.Context(), "", "", "", 1)
		require.NoError(t, err)
		require.Equal(t, []steps.State{s}, listed)
		require.NoError(t, bookTrip.Resume(t.Context(), x.store, x.key))
		x.after(0, steps.Undone, "a b c -c -b -b -b -a")
	},
	"a run is listed once while its status changes": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return execStep(r, "a", func(context.Context, contract.Once) error { return events.Permanent(errNoResponse) }, steps.Final())
		})
		for range 20 {
			x.after(0, steps.Parked, "")
			resumed := make(chan error, 1)
			go func() { resumed <- x.operate("resume") }()
			counts := make(map[int]bool)
			for len(counts) == 0 || len(resumed) == 0 {
				counts[len(must(x.admin.List(t.Context(), bookTrip.Name, x.key, "", 10)))] = true
			}
			require.NoError(t, <-resumed)
			require.Equal(t, map[int]bool{1: true}, counts)
		}
		x.after(0, steps.Parked, "")
		require.NoError(t, x.operate("drop"))
	},
	"a cancellation during the last step holds": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return execStep(r, "a", func(ctx context.Context, once contract.Once) error { return cmp.Or(x.step("a")(ctx, once), x.cancel()) }, undoWith(x.step("-a")))
		})
		s := x.after(0, steps.Undone, "a -a")
		require.Equal(t, []any{"canceled", steps.Done}, []any{s.Reason, s.Steps[0].Status})
		require.NoError(t, x.cancel())
	},
	"events arrive before the start, during a step, later and never": func(t *testing.T, x *trip) {
		x.answer("early")
		x.node.Advance(t, 0)
		requireReason(t, "run_not_found", x.cancel())
		x.start(func(r *steps.Run) error {
			err := execStep(r, "a", func(ctx context.Context, once contract.Once) error {
				return cmp.Or(x.step("a")(ctx, once), x.signal(ctx, "during"))
			})
			for err == nil {
				var e tripEvent
				if e, err = steps.Await(r, tripAnswered, 10*time.Minute); err == nil {
					err = x.do(r, e.Text)
				}
			}
			return x.do(r, fmt.Sprint(errors.Is(err, steps.ErrTimeout)))
		})
		x.after(9*time.Minute, steps.Waiting, "a early during")
		x.answer("later")
		x.after(9*time.Minute, steps.Waiting, "a early during later")
		x.after(time.Minute, steps.Done, "a early during later true")
	},
	"an event has time to arrive after a restart": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			e, _ := steps.Await(r, tripAnswered, time.Minute)
			return x.do(r, e.Text)
		})
		x.after(53*time.Second, steps.Waiting, "")
		x.node.Restart(t, "trip")
		x.after(7*time.Second, steps.Waiting, "")
		x.answer("delayed")
		x.after(0, steps.Done, "delayed")
	},
	"a step that has recorded no result cannot get one": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			return cmp.Or(steps.Exec(r, "quote", withArgs[struct{}](failWith(nil)), struct{}{}), x.do(r, "a", errNoResponse))
		})
		x.after(0, steps.Waiting, "a")
		x.deploy(func(r *steps.Run) error { _, err := resultOf(r, tripEvent{}); return err })
		require.Contains(t, x.after(time.Minute, steps.Parked, "a").Problem, "has recorded no result")
		require.NoError(t, x.operate("drop"))
	},
	"a waiting run is canceled, and leaves no timer": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			_ = x.do(r, "a")
			_, err := steps.Await(r, tripAnswered, 0)
			return err
		})
		x.after(0, steps.Waiting, "a")
		require.NoError(t, x.cancel())
		x.after(0, steps.Undone, "a -a")
		timers, err := x.node.Events().Timers(t.Context(), "", x.key, 1)
		require.NoError(t, err)
		require.Empty(t, timers)
	},
	"steps keep the tenant of the start, and another tenant is refused": func(t *testing.T, x *trip) {
		tenant := contract.ContextValue[string]{Name: "tenant"}
		x.deploy(func(r *steps.Run) error {
			_, _ = steps.Await(r, tripAnswered, 0)
			return execStep(r, "a", func(ctx context.Context, once contract.Once) error {
				name, err := tenant.Of(ctx)
				return cmp.Or(err, x.step(name)(ctx, once))
			}, steps.Final())
		})
		own, _ := tenant.With(t.Context(), "north")
		other, _ := tenant.With(t.Context(), "south")
		_, err := x.tryStart(own)
		require.NoError(t, err)
		x.after(0, steps.Waiting, "")
		_, startErr := x.tryStart(other)
		_, stateErr := bookTrip.State(other, x.store, x.key)
		for _, err := range []error{startErr, stateErr, bookTrip.Cancel(other, x.store, x.key)} {
			requireReason(t, "run_key_reused", err)
		}
		x.answer("")
		x.after(0, steps.Done, "north")
	},
	"changed code parks, and takes no step": func(t *testing.T, x *trip) {
		type (
			quote struct {
				Cents int `json:"cents,omitempty"`
			}
			renamedQuote struct {
				Price int `json:"price,omitempty"`
			}
		)
		first := func(r *steps.Run) error {
			_, _ = resultOf(r, quote{5})
			return x.do(r, "a", errNoResponse)
		}
		x.start(first)
		x.after(0, steps.Waiting, "a")
		for problem, body := range map[string]func(*steps.Run) error{
			`"do quote" where the code now has "do new"`: func(r *steps.Run) error { return cmp.Or(x.do(r, "new"), first(r)) },
			`"do a" where the code now has "do b"`:       func(r *steps.Run) error { _, _ = resultOf(r, quote{}); return x.do(r, "b") },
			`"do a" began with an undo`: func(r *steps.Run) error {
				_, _ = resultOf(r, quote{})
				return execStep(r, "a", x.step("a"), steps.Final())
			},
			`"do a" where the code now ends`:          func(r *steps.Run) error { _, err := resultOf(r, quote{}); return err },
			`the result of "do quote" no longer fits`: func(r *steps.Run) error { _, _ = resultOf(r, renamedQuote{}); return x.do(r, "a") },
		} {
			x.deploy(body)
			require.NoError(t, x.operate("resume"))
			require.Contains(t, x.after(0, steps.Parked, "a").Problem, problem)
		}
		x.deploy(func(r *steps.Run) error { return cmp.Or(first(r), x.do(r, "added")) })
		require.NoError(t, x.operate("resume"))
		x.after(0, steps.Done, "a a added")
	},
	"a restored run is undone only at an operator's word": func(t *testing.T, x *trip) {
		body := func(r *steps.Run) error {
			_, err := steps.Await(r, tripAnswered, 0)
			return err
		}
		x.start(func(r *steps.Run) error { return cmp.Or(x.do(r, "a"), body(r)) })
		x.after(0, steps.Waiting, "a")
		earlierEvent := callctx.WithCause(t.Context(), uuid.NewV7().String())
		_, err := x.db.Exec(`UPDATE holon_flow_origin SET store_id = 'the store before the restore'`)
		require.NoError(t, err)
		require.Contains(t, x.after(2*time.Hour, steps.Parked, "a").Problem, "backup")
		requireReason(t, "run_undecided", bookTrip.Resume(t.Context(), x.store, x.key))
		require.NoError(t, x.operate("resume"))
		x.after(59*time.Minute, steps.Waiting, "a")
		require.Contains(t, x.after(time.Minute, steps.Parked, "a").Problem, "has failed since")
		require.NoError(t, x.operate("resume"))
		x.after(0, steps.Undone, "a -a")

		x.key = "started by an event from before the restore"
		x.deploy(body)
		_, err = x.tryStart(earlierEvent)
		require.NoError(t, err)
		x.answer("")
		x.after(0, steps.Parked, "a -a")
		require.NoError(t, x.operate("resume"))
		x.after(0, steps.Done, "a -a")
	},
	"a stored run goes on, with the same idempotency keys": func(t *testing.T, x *trip) {
		x.key = "stored"
		_, err := x.db.Exec(`INSERT INTO holon_flow_runs (key, flow, version, status, since, expires, problem, data)
			VALUES ('stored', 'book', 4, 'parked', 1, 0, 'a problem', $1)`, string(must(os.ReadFile("testdata/flow_run.json"))))
		require.NoError(t, err)
		x.deploy(func(r *steps.Run) error {
			price, _ := resultOf(r, 0)
			refusal := x.do(r, "a")
			r.Sleep(time.Hour)
			once, _ := steps.Call(r, "ship", func(ctx context.Context, once contract.Once, _ struct{}) (string, error) {
				tenant, err := contract.ContextValue[string]{Name: "tenant"}.Of(ctx)
				return tenant + " " + once.Key, err
			}, struct{}{}, steps.Final())
			e, _ := steps.Await(r, tripAnswered, 0)
			return execStep(r, "log", x.step(fmt.Sprintf("%d %v %s %s", price, errors.Is(refusal, errFullyBooked), once, e.Text)), steps.Final())
		})
		require.NoError(t, x.operate("resume"))
		require.Equal(t, 4, x.after(0, steps.Done, "5 true north seed/bd9bf95ab420eefacd71fe5f7e4db717 early").Steps[3].Attempts)
	},
	"mistakes park": func(t *testing.T, x *trip) {
		type hidden struct {
			Secret string `json:"-"`
		}
		const none = ""
		nothing := failWith(nil)
		for problem, body := range map[string]func(*steps.Run) error{
			"two steps have the name": func(r *steps.Run) error {
				return cmp.Or(execStep(r, "a", nothing, steps.Final()), execStep(r, "a", x.step("a"), steps.Final()))
			},
			"cannot be undone": func(r *steps.Run) error { return cmp.Or(execStep(r, "a", nothing, steps.Final()), x.do(r, "b")) },
			"panic: oops":      func(*steps.Run) error { panic("oops") },
			"Secret":           func(r *steps.Run) error { _, err := resultOf(r, hidden{}); return err },
			"modules.Signal":   func(r *steps.Run) error { _, err := steps.Await(r, flow.Topic("a.b"), 0); return err },
			"is deferred": func(r *steps.Run) error {
				defer func() { _ = x.do(r, "b") }()
				return execStep(r, "a", nothing, undoWith(nothing))
			},
			"a step begins during another": func(r *steps.Run) error {
				return execStep(r, "a", func(context.Context, contract.Once) error { return x.do(r, "b") }, undoWith(nothing))
			},
		} {
			x.key = problem
			x.start(body)
			require.Contains(t, x.after(0, steps.Parked, none).Problem, problem)
		}
		x.key = "Secret"
		require.NoError(t, x.operate("cancel"))
		x.after(0, steps.Undone, none)
		x.key = "panic: oops"
		dropped, err := x.admin.Change(t.Context(), "drop", bookTrip.Name, "")
		require.NoError(t, err)
		require.Equal(t, 6, dropped)
		x.after(0, steps.Dropped, none)
	},
}

func TestFlow(t *testing.T) {
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.Strict, modulestest.Strict.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) {
			if mode != modulestest.Strict {
				testenv.Slow(t)
			}
			t.Parallel()
			m := new(tripModule)
			m.node = modulestest.Start(t, mode, m.declare(), modulestest.AllowParkedRuns())
			for _, cases := range []map[string]func(*testing.T, *trip){flowCases, failureCases, replayCases} {
				for name, test := range cases {
					t.Run(name, func(t *testing.T) {
						x := m.newTrip(t)
						test(t, x)
						for _, s := range must(x.admin.List(t.Context(), "", "", "", 1000)) {
							require.Contains(t, []steps.Status{steps.Done, steps.Undone, steps.Dropped}, s.Status,
								"the cases share a node, so each must end its runs: %+v", s)
						}
					})
				}
			}
		})
	}
}

// A step that hangs is ended by its time limit. The step after it gets all of its own.
func TestFlowGivesEachAttemptItsTimeLimit(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	m := new(tripModule)
	m.node = modulestest.Start(t, modulestest.InProcess, m.declare(), modulestest.Delivery(func(s *model.Settings) { s.Timeout = 2 * time.Second }))
	x := m.newTrip(t)
	hang := func(ctx context.Context, _ contract.Once) error {
		<-ctx.Done()
		return nil
	}
	x.start(func(r *steps.Run) error {
		err := cmp.Or(execStep(r, "a", hang), execStep(r, "b", hang)) // together, they outlast the limit of a job
		return cmp.Or(err, execStep(r, "c", func(ctx context.Context, once contract.Once) error {
			return cmp.Or(ctx.Err(), x.step("c")(ctx, once))
		}, steps.Retry()))
	})
	x.after(0, steps.Done, "c")
}

func TestFlowParksWithItsJob(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	m := new(tripModule)
	refuse := func(message.HandlerFunc) message.HandlerFunc {
		return func(*message.Message) ([]*message.Message, error) { return nil, events.Permanent(errNoResponse) }
	}
	middleware := modules.EventMiddleware(func() []message.HandlerMiddleware { return []message.HandlerMiddleware{refuse} })
	m.node = modulestest.Start(t, modulestest.InProcess, []modules.Module{m.declare()[0].With(middleware)}, modulestest.AllowParkedRuns())
	x := m.newTrip(t)
	x.start(func(r *steps.Run) error { return x.do(r, "a") })
	require.Contains(t, x.after(0, steps.Parked, "").Problem, "no response")
}

func TestRepeatRunsEachStepTwice(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	m := new(tripModule)
	middleware := modules.EventMiddleware(func() []message.HandlerMiddleware { return []message.HandlerMiddleware{events.Repeat} })
	m.node = modulestest.Start(t, modulestest.InProcess, []modules.Module{m.declare()[0].With(middleware)})
	x := m.newTrip(t)
	x.start(func(r *steps.Run) error { return cmp.Or(x.do(r, "a"), errNoResponse) })
	x.after(0, steps.Undone, "a a -a -a")
}

func TestMistakesInTheDeclarationOfAFlow(t *testing.T) {
	t.Parallel()
	body, db := func(*steps.Run, string) error { return nil }, modules.Database(nil)
	for want, parts := range map[string][]any{
		"add modules.Database":        {modules.Flow(bookTrip, body), func(*sql.DB) *cache { return nil }},
		"add modules.Flow":            {db, wiring.Invoke(func(*steps.Store) {})},
		"the name of another flow":    {db, modules.Flow(bookTrip, body), modules.Flow(bookTrip, body)},
		"takes a function such as":    {db, modules.Flow(bookTrip, func(context.Context, *steps.Run, string) error { return nil })},
		"needs a Name such as .* Key": {db, modules.Flow(steps.Flow[string]{Name: "trip.book"}, body)},
		"takes one modules.Signal":    {db, modules.Flow(bookTrip, body, modules.Signal(tripAnswered, nil))},
	} {
		n, err := startWith(nil, modules.New(contract.Contract{Module: "trip"}, parts...))
		n.stop()
		require.Regexp(t, want, err)
	}
}

func TestFlowsAndSchedulesAddTheirOwnDatabase(t *testing.T) {
	t.Parallel()
	ran := make(chan string, 2)
	asked := contract.Topic[string]{Name: "trip.asked", Schema: 1, Key: func(key string) string { return key }}
	trip := modules.New(contract.Contract{Module: "trip", Major: 1, Topics: []contract.AnyTopic{asked}}, modules.Inbound(asked),
		modules.On(asked, func(ctx context.Context, key string, runs *steps.Store) error {
			_, err := bookTrip.Start(ctx, runs, key)
			return err
		}))
	booking := modules.New(contract.Contract{Module: "booking"}, modules.Flow(steps.Flow[string]{Name: "booking.idle", Key: asked.Key}, func(*steps.Run, string) error { return nil }))
	trip = trip.With(modules.Flow(bookTrip, func(r *steps.Run, _ string) error {
		return execStep(r, "book", func(context.Context, contract.Once) error { ran <- "step"; return nil }, steps.Final())
	}))
	clock := modules.New(contract.Contract{Module: "clock"}, modules.Schedules(func() []schedule.Schedule {
		return []schedule.Schedule{{Name: "clock.tick", Cron: "@hourly", Run: func(context.Context) error { ran <- "schedule"; return nil }}}
	}))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{trip, booking, clock})
	n.Feed(t, asked, "1", "a")
	n.Advance(t, time.Hour)
	require.Len(t, ran, 2)
	require.ElementsMatch(t, []string{"step", "schedule"}, []string{<-ran, <-ran})
}

func TestModuleWithoutFlowsHasNoTableForThem(t *testing.T) {
	t.Parallel()
	var plain *sql.DB
	m := new(tripModule)
	modulestest.Start(t, modulestest.InProcess, append(m.declare(), modules.New(contract.Contract{Module: "plain"}, modules.Database(nil), fx.Populate(&plain))))
	for db, want := range map[*sql.DB]bool{m.db: true, plain: false} {
		var found bool
		require.NoError(t, db.QueryRow(`SELECT count(*) > 0 FROM sqlite_schema WHERE name LIKE '%flow%'`).Scan(&found))
		require.Equal(t, want, found)
	}
}

func TestEachCrashRepeatsEachStepInTurn(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	m, want := new(tripModule), []string{"a b -b -a", "a a b -b -a", "a b b -b -a", "a b -b -b -a", "a b -b -a -a"}
	modulestest.EachCrash(t, modulestest.Wire, m.declare(), func(t *testing.T, n *modulestest.Node) {
		m.node = n
		x := m.newTrip(t)
		x.start(func(r *steps.Run) error { return cmp.Or(x.do(r, "a"), x.do(r, "b"), errNoResponse) })
		x.after(0, steps.Undone, want[0])
		want = want[1:]
	})
	require.Empty(t, want)
}
