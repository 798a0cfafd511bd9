package modules_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
)

// takeManySteps makes a run too long for one row.
func takeManySteps(r *steps.Run) error {
	for i := range 20 {
		if err := execStep(r, fmt.Sprint("filler ", i), failWith(nil)); err != nil {
			return err
		}
	}
	return nil
}

// call takes a step with arguments, which is logged with them.
func call[A any](x *trip, r *steps.Run, name string, args A) error {
	return steps.Exec(r, name, withArgs[A](x.step(fmt.Sprint(name, "=", args))), args)
}

func (x *trip) count(query string) (n int) {
	x.t.Helper()
	require.NoError(x.t, x.db.QueryRow(query, x.key).Scan(&n))
	return n
}

var replayCases = map[string]func(t *testing.T, x *trip){
	"a function that differs between calls parks before that has an effect": func(t *testing.T, x *trip) {
		setBy := func(r *steps.Run) (cents int) {
			_ = execStep(r, "quote", func(context.Context, contract.Once) error { cents = 5; return nil })
			return cents
		}
		open := []string{"a", "b"}
		for name, body := range map[string]func(*steps.Run) error{
			"a random ID": func(r *steps.Run) error { return call(x, r, "pay", rand.Text()) },
			"time.Now":    func(r *steps.Run) error { return call(x, r, "pay", time.Now()) },
			"a variable":  func(r *steps.Run) error { return call(x, r, "pay", setBy(r)) },
			"a variable that ends the function": func(r *steps.Run) error {
				if setBy(r) > 0 {
					return nil
				}
				return x.do(r, "pay")
			},
			"a variable that fails the function": func(r *steps.Run) error { return map[int]error{0: errNoResponse}[setBy(r)] },
			"a list": func(r *steps.Run) error {
				for i, item := range open {
					_ = steps.Exec(r, fmt.Sprint("pay ", i), func(context.Context, contract.Once, string) error { open = open[1:]; return nil }, item)
				}
				return nil
			},
			"a map": func(r *steps.Run) error {
				var items []string
				for item := range map[string]bool{"a": true, "b": true, "c": true} {
					items = append(items, item)
				}
				return call(x, r, "pay", items)
			},
		} {
			x.key = name
			x.start(body)
			x.requireParked(0, "", "must not use a map's order")
		}
	},
	"changed arguments park, and an added field does not": func(t *testing.T, x *trip) {
		type (
			charge  struct{ Cents int }
			withTax struct{ Cents, Tax int }
		)
		x.start(func(r *steps.Run) error { return cmp.Or(call(x, r, "pay", charge{5}), x.do(r, "a", errNoResponse)) })
		x.after(0, steps.Waiting, "pay={5} a")
		x.deploy(func(r *steps.Run) error { return call(x, r, "pay", withTax{777, 1}) })
		problem := x.after(time.Minute, steps.Parked, "pay={5} a").Problem
		require.Contains(t, problem, "another value for args.Cents")
		require.NotContains(t, problem, "777")
		x.deploy(func(r *steps.Run) error { return cmp.Or(call(x, r, "pay", withTax{5, 1}), x.do(r, "a")) })
		require.NoError(t, x.operate("resume"))
		x.after(0, steps.Done, "pay={5} a a")
	},
	"a stored undo that did nothing is passed over": func(t *testing.T, x *trip) {
		undo := undoWith(x.step("-a", errNoResponse))
		body := func(ofB steps.Option) func(*steps.Run) error {
			return func(r *steps.Run) error {
				return cmp.Or(execStep(r, "a", x.step("a"), undo), execStep(r, "b", x.step("b", errFullyBooked), ofB))
			}
		}
		x.start(body(undoWith(failWith(nil))))
		x.after(0, steps.Undoing, "a b -a")
		x.deploy(body(steps.Option{}))
		x.after(time.Minute, steps.Undone, "a b -a -a")
	},
	"the run's clock moves with its waits": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error {
			for began := r.Now(); r.Now().Sub(began) < 25*time.Minute; r.Sleep(10 * time.Minute) {
				name := fmt.Sprint(r.Now().Sub(began).Round(10 * time.Minute).Minutes())
				_ = steps.Exec(r, name, withArgs[time.Time](x.step(name)), r.Now())
			}
			return nil
		})
		x.after(31*time.Minute, steps.Done, "0 10 20")
	},
	"an await skips old events, and leaves unwanted ones": func(t *testing.T, x *trip) {
		x.answer("old")
		x.node.Advance(t, 0)
		x.start(func(r *steps.Run) error {
			var wanted tripEvent
			_, _ = steps.AwaitFirst(r, 0, steps.Event(tripAnswered, &wanted).Since(r.Now()).If(func(e tripEvent) bool { return e.Text != "first" }))
			left, _ := steps.Await(r, tripAnswered, 0)
			return x.do(r, wanted.Text+","+left.Text)
		})
		x.answer("first")
		x.answer("second")
		x.after(0, steps.Done, "second,first")
	},
	"a long run keeps its row small, and its pages go with it": func(t *testing.T, x *trip) {
		var want []string
		for i := range 25 {
			want = append(want, fmt.Sprint(i))
			x.answer(fmt.Sprint(i))
		}
		x.node.Advance(t, 0)
		x.start(func(r *steps.Run) error {
			_ = execStep(r, "ship", failWith(nil), steps.Final())
			for i := 0; ; i++ {
				if i == 20 {
					r.Sleep(time.Minute)
				}
				e, err := steps.Await(r, tripAnswered, time.Minute)
				if errors.Is(err, steps.ErrTimeout) {
					return nil
				}
				_ = execStep(r, e.Text, x.step(e.Text))
			}
		})
		require.Len(t, x.after(0, steps.Waiting, strings.Join(want[:20], " ")).Steps, 42)
		require.Less(t, x.count(`SELECT length(data) FROM holon_flow_runs WHERE key = $1`), 1000)
		requireReason(t, "too_late", x.cancel())
		x.node.Restart(t, "trip")
		x.after(3*time.Minute, steps.Done, strings.Join(want, " "))
		x.node.Advance(t, 24*time.Hour)
		require.Zero(t, x.count(`SELECT count(*) FROM holon_flow_runs_pages WHERE key = $1`))
	},
	"a stored run with pages goes on": func(t *testing.T, x *trip) {
		x.key = "paged"
		rows := strings.Split(strings.TrimSpace(string(must(os.ReadFile("testdata/flow_run_with_pages.jsonl")))), "\n")
		must(x.db.Exec(`INSERT INTO holon_flow_runs (key, flow, version, status, since, expires, problem, data)
			VALUES ('paged', 'book', 4, 'parked', 1, 0, 'a problem', $1)`, rows[0]))
		for i, page := range rows[1:] {
			must(x.db.Exec(`INSERT INTO holon_flow_runs_pages (key, flow, number, data) VALUES ('paged', 'book', $1, $2)`, i+1, page))
		}
		x.deploy(func(r *steps.Run) error {
			found := r.Now().Format(time.TimeOnly)
			err := execStep(r, "a", x.step("a"))
			quota, _ := errors.AsType[quotaError](err)
			found += fmt.Sprint(" ", errors.Is(err, errNoResponse), quota.Left)
			for range 3 {
				e, _ := steps.Await(r, tripAnswered, 0)
				found += " " + e.Text
			}
			return x.do(r, found)
		})
		require.NoError(t, x.operate("resume"))
		x.after(0, steps.Done, "05:00:00 true 7 taken paged appended")
	},
	"a run that has lost a page parks": func(t *testing.T, x *trip) {
		x.start(func(r *steps.Run) error { return cmp.Or(takeManySteps(r), x.do(r, "a", errNoResponse)) })
		x.after(0, steps.Waiting, "a")
		must(x.db.Exec(`DELETE FROM holon_flow_runs_pages WHERE key = $1 AND number = 1`, x.key))
		x.node.Restart(t, "trip")
		x.requireParked(time.Minute, "a", "holon_flow_runs_pages")
	},
	"a forced undo gets the recorded arguments": func(t *testing.T, x *trip) {
		refund := func(ctx context.Context, once contract.Once, cents int) error {
			return x.step(fmt.Sprint(-cents))(ctx, once)
		}
		pay := func(cents int) func(*steps.Run) error {
			return func(r *steps.Run) error {
				return steps.Exec(r, "pay", withArgs[int](x.step("pay", errNoResponse)), cents, steps.Undo(refund))
			}
		}
		x.start(pay(5))
		x.after(0, steps.Waiting, "pay")
		x.deploy(pay(777))
		x.after(time.Minute, steps.Parked, "pay")
		require.NoError(t, x.operate("cancel --force"))
		x.after(0, steps.Undone, "pay -5")
	},
	"a forced run gets time for new waits, and skips no undo unasked": func(t *testing.T, x *trip) {
		approvedBy := func(who string) func(*steps.Run) error {
			return func(r *steps.Run) error {
				_, err := steps.AwaitFirst(r, 20*time.Minute, steps.Event(tripAnswered, nil).If(func(e tripEvent) bool { return e.Text == who }))
				if err != nil {
					return err
				}
				return x.do(r, who, errNoResponse)
			}
		}
		x.answer("boss")
		x.start(approvedBy("boss"))
		x.after(0, steps.Waiting, "boss")
		x.deploy(approvedBy("owner"))
		x.after(3*time.Hour, steps.Parked, "boss")
		require.NoError(t, x.operate("resume --force"))
		x.after(19*time.Minute, steps.Waiting, "boss")
		require.Contains(t, x.after(time.Minute, steps.Parked, "boss").Problem, `the skipped step "boss"`)
		require.NoError(t, x.operate("cancel --force"))
		x.after(0, steps.Undone, "boss")
		require.NoError(t, x.operate("restart"))
		restarted := x.after(0, steps.Waiting, "boss")
		require.Equal(t, time.Hour, restarted.Deadline.Sub(restarted.Started))
		require.NoError(t, x.operate("drop"))
	},
	"an operator forces a run through code that it does not fit": func(t *testing.T, x *trip) {
		changed := func(x *trip, r *steps.Run) error {
			err := cmp.Or(x.do(r, "b"), x.do(r, "a"), takeManySteps(r))
			r.Sleep(10 * time.Minute)
			return cmp.Or(err, x.do(r, "new"))
		}
		for i, c := range []struct {
			verb     string
			body     func(*trip, *steps.Run) error
			want     steps.Status
			attempts string
		}{
			{"resume", changed, steps.Done, "gone a b new"},
			{"cancel", changed, steps.Undone, "gone a b -a -b"},
			{"cancel", func(x *trip, r *steps.Run) error { _ = x.do(r, "a"); panic("oops") }, steps.Undone, "gone a b -a"},
		} {
			x := x.another(fmt.Sprint(i))
			x.start(func(r *steps.Run) error {
				err := cmp.Or(x.do(r, "gone"), x.do(r, "a"), x.do(r, "b"), takeManySteps(r))
				r.Sleep(10 * time.Minute)
				return err
			})
			x.after(5*time.Minute, steps.Waiting, "gone a b")
			x.deploy(func(r *steps.Run) error { return c.body(x, r) })
			require.NoError(t, x.operate(c.verb))
			require.Contains(t, x.after(0, steps.Parked, "gone a b").Problem, "--force")
			require.NoError(t, x.operate(c.verb+" --force"))
			if c.verb == "cancel" {
				require.Contains(t, x.after(0, steps.Parked, "gone a b").Problem, `the skipped step "gone"`)
				require.NoError(t, x.operate("cancel --force"))
			}
			gone := x.after(5*time.Minute, c.want, c.attempts).Steps[0]
			require.Equal(t, "do gone skipped", fmt.Sprint(gone, " ", gone.Status))
		}
	},
}

// tripReleases starts one release of the trip module after another on the same data.
type tripReleases struct {
	*trip
	dir string
}

func newTripReleases(t *testing.T) tripReleases {
	return tripReleases{new(tripModule).newTrip(t), t.TempDir()}
}

// deployRelease replaces the running release. A release is told from others by its name, which is one of its topics.
func deployRelease[In any](x tripReleases, name string, version int, body func(*steps.Run, In) error) (start func(In)) {
	if x.node != nil {
		x.node.Stop()
	}
	f := steps.Flow[In]{Name: bookTrip.Name, Key: func(In) string { return x.key }, Version: version}
	topic := contract.Topic[string]{Name: "trip." + name, Schema: 1, Key: bookTrip.Key}
	m := modules.New(contract.Contract{Module: "trip", Major: 1, Topics: []contract.AnyTopic{topic}}, modules.Database(nil), modules.Flow(f, body), x.populate())
	x.node = modulestest.Start(x.t, modulestest.InProcess, []modules.Module{m}, modulestest.Dir(x.dir))
	return func(input In) {
		require.NoError(x.t, storage.Transact(x.t.Context(), x.db, func(ctx context.Context) error {
			_, err := f.Start(ctx, x.store, input)
			return err
		}))
	}
}

// script returns a function that takes the named steps, and sleeps for an hour after each.
func script[In any](x tripReleases, names ...string) func(*steps.Run, In) error {
	return func(r *steps.Run, _ In) error {
		for _, name := range names {
			_ = x.do(r, name)
			r.Sleep(time.Hour)
		}
		return nil
	}
}

type (
	plainTrip   struct{ To string }
	insuredTrip struct {
		To        string
		IsInsured bool
	}
)

var releaseCases = map[string]func(t *testing.T, x tripReleases){
	"a later version": func(t *testing.T, x tripReleases) {
		deployRelease(x, "new", 1, script[plainTrip](x, "a", "added"))(plainTrip{})
		x.after(0, steps.Waiting, "a")
		deployRelease(x, "old", 0, script[plainTrip](x, "a"))
		require.Contains(t, x.after(0, steps.Waiting, "a").Problem, "needs version 1")
		x.after(time.Hour, steps.Waiting, "a")
		deployRelease(x, "new", 1, script[plainTrip](x, "a", "added"))
		require.Empty(t, x.after(time.Hour, steps.Waiting, "a added").Problem)
		deployRelease(x, "old", 0, script[plainTrip](x, "a"))
		require.Equal(t, 1, must(x.admin.Change(t.Context(), "resume --force", bookTrip.Name, "")))
		x.after(0, steps.Done, "a added")
	},
	"an open run gets a new step from where it is": func(t *testing.T, x tripReleases) {
		deployRelease(x, "old", 0, script[plainTrip](x, "0", "1", "2"))(plainTrip{})
		x.after(0, steps.Waiting, "0")
		withReceipts := func(r *steps.Run, _ plainTrip) error {
			for i := range 3 {
				_ = x.do(r, fmt.Sprint(i))
				if r.Version() >= 1 {
					_ = x.do(r, fmt.Sprint("receipt", i))
				}
				r.Sleep(time.Hour)
			}
			return nil
		}
		deployRelease(x, "new", 1, withReceipts)
		x.after(time.Hour, steps.Waiting, "0 1 receipt1")
		deployRelease(x, "old", 0, script[plainTrip](x, "0", "1", "2"))
		require.Contains(t, x.after(0, steps.Waiting, "0 1 receipt1").Problem, "needs version 1")
	},
	"a new field of the input": func(t *testing.T, x tripReleases) {
		deployRelease(x, "new", 0, script[insuredTrip](x, "a", "insure"))(insuredTrip{IsInsured: true})
		x.after(0, steps.Waiting, "a")
		deployRelease(x, "old", 0, script[plainTrip](x, "a", "b"))
		require.Contains(t, x.after(time.Hour, steps.Waiting, "a").Problem, "isinsured")
		deployRelease(x, "removed", 1, script[plainTrip](x, "a", "b"))
		x.after(time.Hour, steps.Waiting, "a b")
	},
	"a new field without a value": func(t *testing.T, x tripReleases) {
		deployRelease(x, "old", 0, script[plainTrip](x, "a", "b"))
		deployRelease(x, "new", 0, script[insuredTrip](x, "a", "b"))(insuredTrip{})
		x.after(0, steps.Waiting, "a")
		deployRelease(x, "old", 0, script[plainTrip](x, "a", "b"))
		x.after(2*time.Hour, steps.Done, "a b")
	},
	"a new field of a result": func(t *testing.T, x tripReleases) {
		plain := func(r *steps.Run, in plainTrip) error {
			_, _ = resultOf(r, in)
			return script[plainTrip](x, "a")(r, in)
		}
		deployRelease(x, "old", 0, plain)
		deployRelease(x, "new", 0, func(r *steps.Run, in plainTrip) error {
			_, _ = resultOf(r, insuredTrip{IsInsured: true})
			return script[plainTrip](x, "a")(r, in)
		})(plainTrip{})
		x.after(0, steps.Waiting, "a")
		deployRelease(x, "old", 0, plain)
		require.Contains(t, x.after(time.Hour, steps.Waiting, "a").Problem, "isinsured")
		deployRelease(x, "removed", 0, plain)
		x.after(time.Hour, steps.Done, "a")
	},
	"other steps without a version": func(t *testing.T, x tripReleases) {
		deployRelease(x, "old", 0, script[plainTrip](x, "a"))
		deployRelease(x, "new", 0, script[plainTrip](x, "b"))(plainTrip{})
		x.after(0, steps.Waiting, "b")
		deployRelease(x, "old", 0, script[plainTrip](x, "a"))
		require.Contains(t, x.after(time.Hour, steps.Waiting, "b").Problem, "a later release has worked on it")
		require.NoError(t, x.cancel())
		x.after(0, steps.Undoing, "b")
		deployRelease(x, "new", 0, script[plainTrip](x, "b"))
		x.after(0, steps.Undone, "b -b")
	},
}

func TestOlderReleaseLeavesAloneWhatItWouldMisread(t *testing.T) {
	t.Parallel()
	for name, test := range releaseCases {
		t.Run(name, func(t *testing.T) { test(t, newTripReleases(t)) })
	}
}
