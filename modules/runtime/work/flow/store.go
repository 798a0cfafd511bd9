package flow

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strings"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

const (
	defaultKeep = 7 * 24 * time.Hour
	// maxSteps limits the steps of a run, and the events of a topic that wait for one run.
	maxSteps = 1000
)

// Definition is a steps.Flow without its type parameter. Signals are the topics that Body may wait for.
type Definition struct {
	Name          string
	Input         reflect.Type
	Version       int
	Timeout, Keep time.Duration
	Retry         []time.Duration
	Signals       []string
	Body          func(*Execution) (result any, err error)
}

// Wake is the event that makes a flow's job look at a run.
type Wake struct {
	Key string `json:"key"`
}

// IsTrigger implements model.Trigger: the job reads the present state of the run.
func (Wake) IsTrigger() {}

// Topic returns the topic of a flow's job.
func Topic(flow string) contract.Topic[Wake] {
	return contract.Topic[Wake]{Name: flow, Schema: 1, Key: func(w Wake) string { return w.Key }}
}

// SignalSubscriber returns the name of the subscriber that passes events to the runs of a flow.
func SignalSubscriber(flow string) string { return flow + "_signals" }

// JobTimeout returns the Timeout of a flow's subscriber. The job lifts that limit, but it also gives the job's claim a longer lease.
func JobTimeout(stepTimeout time.Duration) time.Duration { return stepTimeout + stepTimeout/2 }

// CrashHook is called in tests after each attempt of a step. If it returns true, the result is lost, as in a crash.
type CrashHook func(flow, key string, position int, step Step) bool

// TestHooks are set by package modulestest, and are zero otherwise.
type TestHooks struct {
	Crash    CrashHook
	OnParked func(flow, key, problem string)
	// IsStrict adds replays before each step, so that a function which differs between calls is parked without a wait or a crash.
	IsStrict bool
}

// Params are the arguments of NewStore.
type Params struct {
	DB       *moduledb.DB
	Outbox   *delivery.Outbox
	Delivery model.Settings
	// Now is the node's clock, in UTC.
	Now func() time.Time
	Log *slog.Logger
	// Release returns the number of the running release, once the database is open.
	Release func() int
	Test    TestHooks
}

// Store holds the runs of a module's flows. Its methods take a flow's full name, and package steps describes them.
type Store struct {
	p        Params
	table    *table
	reporter reporter
	flows    map[string]*Definition
	// started is when the module has started on this node.
	started        time.Time
	renamedModules map[string]string
	seedModule     string
}

// NewStore adds the tables of flows to a database that is not open yet.
func NewStore(p Params) *Store {
	return &Store{p: p, table: newTable(p.DB, p.Now), reporter: newReporter(p), flows: make(map[string]*Definition)}
}

// Register adds flows before the start. They are no argument of NewStore, because their functions may depend on the Store.
func (s *Store) Register(flows []Definition) {
	for _, f := range flows {
		f.Timeout = cmp.Or(f.Timeout, s.p.Delivery.Timeout/3*2)
		f.Keep = cmp.Or(f.Keep, defaultKeep)
		if f.Retry == nil {
			f.Retry = s.p.Delivery.Retry
		}
		s.flows[f.Name] = &f
		s.reporter.addFlow(f.Name)
	}
}

// SetRenamedModules lets the runs go on that have awaited a topic under another name of its module. names maps each such name to the
// present one. It must be called before the start.
func (s *Store) SetRenamedModules(names map[string]string) { s.renamedModules = names }

// SetSeedModule sets the module name from which the idempotency keys of new runs derive. It must be called before the start.
func (s *Store) SetSeedModule(name string) { s.seedModule = name }

func (s *Store) storedName(flow string) string { return strings.TrimPrefix(flow, s.p.DB.Module()+".") }

// flowOf returns nil if the module no longer has a run's flow.
func (s *Store) flowOf(r *record) *Definition { return s.flows[s.p.DB.Module()+"."+r.flow] }

// isClosed reports whether the tenant of a run is closed.
func (s *Store) isClosed(r *record) bool { return s.p.DB.ClosedTenants().OwnsKey(r.key) }

func (s *Store) stampOf(f *Definition) stamp { return stamp{f.Version, s.p.Release()} }

// gracePeriod is how long a job waits at least for code that should have returned.
func (s *Store) gracePeriod() time.Duration { return max(s.p.Delivery.Timeout/3, time.Second) }

// storedKey returns the key of a row, for the key that the module's code has given with ctx.
func (s *Store) storedKey(ctx context.Context, flow, key string) (string, error) {
	name := s.p.DB.Tenant()
	if former, differs := name.FormerKey(ctx, key); differs && former == oneLine(former) { // release 0.6 has refused the others
		if _, _, err := s.table.get(ctx, s.storedName(flow), former); !errors.Is(err, sql.ErrNoRows) {
			return former, err
		}
	}
	return name.Key(ctx, "a run of "+flow, key)
}

// keyOfWake is like storedKey, for the event of a flow's job. Such an event may be from before the module had tenants.
func (s *Store) keyOfWake(ctx context.Context, key string) string {
	return s.p.DB.Tenant().Of(ctx).Key(key)
}

// Start begins a run in the transaction of ctx, unless the key has one. If replacesUndone is true, an undone run does not count.
func (s *Store) Start(ctx context.Context, flow, key string, input any, deadline time.Duration, replacesUndone bool) (started bool, err error) {
	f := s.flows[flow]
	data, err := encode(input)
	switch {
	case err != nil:
		return false, fmt.Errorf("start %s: %w", flow, err)
	case f == nil:
		return false, fmt.Errorf("start %s: module %s does not declare it with modules.Flow", flow, s.p.DB.Module())
	case !callctx.InTransaction(ctx):
		return false, fmt.Errorf("start %s: not inside a transaction: use the context that storage.Transact passes to its function", flow)
	case key == "":
		return false, status.New(status.Invalid, "", "the key of a run of %s must not be empty", flow)
	}
	if key, err = s.storedKey(ctx, flow, key); err != nil {
		return false, err
	}
	err = s.createOrChange(ctx, flow, key, func(ctx context.Context, r *record) (bool, error) {
		if replacesUndone && r.status == Undone {
			r.reset()
		}
		started = r.status == unstarted
		if !started {
			return false, s.requireSameInput(ctx, r, f.Input, data)
		}
		s.begin(ctx, f, r, data, deadline)
		return true, nil
	})
	if err != nil {
		return false, err
	}
	return started, nil
}

// begin turns an unstarted row into a running one. A deadline of 0 means none.
func (s *Store) begin(ctx context.Context, f *Definition, r *record, input json.RawMessage, deadline time.Duration) {
	r.Started = s.p.Now()
	r.Input = input
	r.Values = callctx.AppendActor(tenancy.ToStore(callctx.EncodedValuesOf(ctx)), callctx.Actor(contract.ActorOf(ctx)))
	if r.Seed == "" {
		// An event that is delivered again gets the same keys, even if the module has a new name by then.
		name := cmp.Or(s.seedModule, s.p.DB.Module()) + "." + r.flow
		r.Seed = cmp.Or(callctx.CauseOf(ctx), rand.Text()) + name
		if tenant := s.p.DB.Tenant().Of(ctx).ID; tenant != "" { // one event may start a run with the same key for several tenants
			r.Seed = contract.Once{Key: r.Seed}.For(tenant).Key
		}
	}
	r.StartedBy = s.stampOf(f)
	r.noteWriter(r.StartedBy)
	r.NeedsVersion = f.Version
	r.CausedAt = 0
	if scope := keyscope.Of(ctx); scope != nil {
		r.CausedAt = scope.EventTime
	}
	if deadline != 0 {
		r.Deadline = r.Started.Add(deadline)
	}
	r.setStatus(Running, r.Started, f.Keep)
}

// Signal keeps an event for a run that is open or has yet to start, in the transaction of ctx.
func (s *Store) Signal(ctx context.Context, flow, key, topic string, payload any) error {
	data, err := encode(payload)
	if err != nil || key == "" {
		return err
	}
	if key, err = s.storedKey(ctx, flow, key); err != nil {
		return events.Permanent(err)
	}
	return s.createOrChange(ctx, flow, key, func(_ context.Context, r *record) (bool, error) {
		if r.status == unstarted {
			r.Values = cmp.Or(r.Values, tenancy.ToStore(callctx.EncodedValuesOf(ctx)))
			keep := max(s.flows[flow].Keep, defaultKeep)
			r.setStatus(unstarted, s.p.Now(), keep)
		} else if !r.status.isOpen() {
			return false, nil
		}
		r.events.waiting = append(r.events.waiting, &event{Topic: topic, Arrived: s.p.Now(), Data: data})
		r.noteWriter(s.stampOf(s.flows[flow]))
		if r.Paged.Waiting[topic]+r.events.countInRow(topic) > maxSteps {
			return false, fmt.Errorf("%d events of %s already wait for the run %q of %s: retry this one when it has taken them", maxSteps, topic, r.plainKey(), flow)
		}
		return true, nil
	})
}

// Cancel has a run undone.
func (s *Store) Cancel(ctx context.Context, flow, key string) error {
	key, err := s.storedKey(ctx, flow, key)
	if err != nil {
		return err
	}
	return s.change(ctx, flow, key, command{store: s}.cancel)
}

// Resume makes an open run try its step again now.
func (s *Store) Resume(ctx context.Context, flow, key string) error {
	key, err := s.storedKey(ctx, flow, key)
	if err != nil {
		return err
	}
	return s.change(ctx, flow, key, command{store: s}.resume)
}

// Park parks a run whose job has failed for the last time, for example because a step has killed the process.
func (s *Store) Park(ctx context.Context, flow, key string) error {
	return s.change(ctx, flow, s.keyOfWake(ctx, key), func(_ context.Context, r *record) (bool, error) {
		if !r.status.isActive() {
			return false, nil
		}
		r.park(s.p.Now(), "its job is parked: "+events.AttemptOf(ctx).Failure)
		s.reporter.report(ctx, flow, r)
		return true, nil
	})
}

// State describes a run.
func (s *Store) State(ctx context.Context, flow, key string) (State, error) {
	key, err := s.storedKey(ctx, flow, key)
	if err != nil {
		return State{}, err
	}
	r, err := s.read(ctx, flow, key)
	if err != nil {
		return State{}, err
	}
	return s.describe(ctx, r)
}

// describe loads a run's pages, and returns its state. If the pages are lost, the state has only the last steps.
func (s *Store) describe(ctx context.Context, r *record) (State, error) {
	if err := s.table.pages.load(ctx, r); err != nil && !errors.Is(err, errPagesDiffer) {
		return State{}, err
	}
	state := r.state(s.p.DB.Module())
	state.Problem = s.problemOf(r)
	return state, nil
}

// problemOf says why a run is parked, or waits for another release. It knows of a later version even before a job has met the run.
func (s *Store) problemOf(r *record) string {
	f := s.flowOf(r)
	if f == nil || !r.status.isActive() || r.IsForced {
		return r.problem
	}
	if mismatch := versionMismatch(r, f); mismatch != "" {
		return mismatch + ": " + holdHint
	}
	return r.problem
}

// waitBackoff spaces the reads of Wait. Any replica may finish the run, so only the database knows when.
var waitBackoff = wake.Backoff{Min: 5 * time.Millisecond, Max: 250 * time.Millisecond}

// Wait returns when a run has ended or is parked. If it is done, Wait decodes its result into the value that to points to, unless to is nil.
func (s *Store) Wait(ctx context.Context, flow, key string, to any) error {
	if callctx.InTransaction(ctx) {
		return fmt.Errorf("wait for %s: inside a transaction, which would never see the run's end: call Wait after the commit", flow)
	}
	key, err := s.storedKey(ctx, flow, key)
	if err != nil {
		return err
	}
	for reads := 0; ; reads++ {
		r, err := s.read(ctx, flow, key)
		if err == nil && !r.status.isActive() && s.p.DB.Shared() { // only a transaction waits until the synchronous standby has the end
			err = s.table.transact(ctx, func(ctx context.Context) (err error) {
				r, err = s.read(ctx, flow, key)
				return err
			})
		}
		if err != nil {
			return err
		}
		if !r.status.isActive() {
			return resultOf(r, to)
		}
		if err := wake.Sleep(ctx, waitBackoff.Delay(reads)); err != nil {
			return err
		}
	}
}

// resultOf returns the result of Wait for a run that is not active. Its errors have no text that is meant for operators.
func resultOf(r *record, to any) error {
	switch {
	case r.status == Undone && r.Refusal != nil:
		return r.Refusal
	case r.status != Done:
		return status.New(status.Conflict, "run_"+string(r.status), "the run %q is %s", r.plainKey(), r.status)
	case to == nil:
		return nil
	case reflect.TypeOf(to).Kind() != reflect.Pointer || reflect.ValueOf(to).IsNil():
		return fmt.Errorf("wait for the run %q: the result needs a pointer to a variable, not this %T", r.plainKey(), to)
	case r.Result == nil:
		return fmt.Errorf("the run %q is done, but its function has returned no result: pass nil to Wait", r.plainKey())
	}
	reflect.ValueOf(to).Elem().SetZero()
	if _, err := decode(r.Result, to); err != nil {
		return fmt.Errorf("read the result of the run %q: %w", r.plainKey(), err)
	}
	return nil
}

// read returns the row of a started run by its stored key, if the context values of ctx may see it.
func (s *Store) read(ctx context.Context, flow, key string) (*record, error) {
	r, _, err := s.table.get(ctx, s.storedName(flow), key)
	if errors.Is(err, sql.ErrNoRows) || r.status == unstarted {
		return nil, errNoRun(flow, key)
	}
	if err != nil {
		return nil, err
	}
	return r, s.checkValues(ctx, r)
}

// checkValues refuses context values that contradict those of a run. A module with tenants needs no such guess, because of its keys.
func (s *Store) checkValues(ctx context.Context, r *record) error {
	if s.p.DB.Tenant() != "" {
		return nil
	}
	return r.checkValues(callctx.EncodedValuesOf(ctx))
}

func errNoRun(flow, key string) error {
	return status.New(status.NotFound, "run_not_found", "the flow %s has no run %.300q", flow, tenancy.PlainKey(key))
}

// editFunc changes a row inside the transaction of ctx. The run's pages are not loaded.
type editFunc = func(ctx context.Context, r *record) (isChanged bool, err error)

// createOrChange is like change, but first tries edit on a new row.
func (s *Store) createOrChange(ctx context.Context, flow, key string, edit editFunc) error {
	r := &record{flow: s.storedName(flow), key: key, status: unstarted}
	_, _ = edit(ctx, r) // it accepts an empty row
	// The event comes before the row, because a caller may commit although the outbox has refused it.
	if err := s.wake(ctx, flow, r, time.Time{}); err != nil {
		return err
	}
	if isNew, err := s.table.insert(ctx, r); isNew || err != nil {
		return err
	}
	return s.change(ctx, flow, key, edit)
}

// change locks the row with a stored key, and calls edit. If edit has changed the row, change saves it and wakes the run.
func (s *Store) change(ctx context.Context, flow, key string, edit editFunc) error {
	err := s.table.transact(ctx, func(ctx context.Context) error {
		r, err := s.table.lock(ctx, s.storedName(flow), key)
		if err != nil {
			return err
		}
		if err := s.checkValues(ctx, r); err != nil {
			return err
		}
		if isChanged, err := edit(ctx, r); !isChanged || err != nil {
			return err
		}
		if err := s.wake(ctx, flow, r, time.Time{}); err != nil {
			return err
		}
		page, err := nextPage(r)
		if err != nil {
			return err
		}
		return s.table.update(ctx, r, page)
	})
	if errors.Is(err, sql.ErrNoRows) {
		return errNoRun(flow, key)
	}
	return err
}

// wake has the job look at an active run at the given time, or at once if that is zero. Any other run loses its timer.
func (s *Store) wake(ctx context.Context, flow string, r *record, at time.Time) (err error) {
	key := r.key
	if name := s.p.DB.Tenant(); name != "" { // the context of an operator has no tenant
		var owner tenancy.Tenant
		key, owner = tenancy.Split(r.key)
		if !owner.IsMissing() || !name.Of(ctx).HasPlainKeys() {
			ctx = cmp.Or(owner, name.None()).With(ctx)
		}
	}
	ctx = tenancy.WithListedKeys(ctx)
	event := Topic(flow).Fact(Wake{key})
	switch {
	case r.status.isActive() && at.IsZero():
		err = s.p.Outbox.Publish(ctx, event)
	case r.status.isActive():
		pause := at.Sub(s.p.Now()) // timers take the wall clock's time, which differs in tests and after a sudden jump
		r.HasTimer = true
		err = s.p.Outbox.PublishAt(ctx, time.Now().Add(pause), event)
	case r.HasTimer:
		_, err = s.p.Outbox.Cancel(ctx, Topic(flow), key)
	}
	return err
}
