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
	"strings"
	"time"

	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/keyscope"
	"holon/transport/status"
	"holon/transport/wake"
)

const (
	defaultKeep = 7 * 24 * time.Hour
	// maxKeyBytes limits the key of a run, and maxSteps its steps. maxSteps also limits the events of a topic that wait for one run.
	maxKeyBytes = 255
	maxSteps    = 1000
)

// Definition is a steps.Flow without its type of input. Signals are the topics that Body may wait for.
type Definition struct {
	Name          string
	Timeout, Keep time.Duration
	Retry         []time.Duration
	Signals       []string
	Body          func(*Execution) error
}

// Wake is the event that makes a flow's job look at a run.
type Wake struct {
	Key string `json:"key"`
}

// Topic returns the topic of a flow's job.
func Topic(flow string) contract.Topic[Wake] {
	return contract.Topic[Wake]{Name: flow, Schema: 1, Key: func(w Wake) string { return w.Key }}
}

// JobTimeout returns the time limit of a flow's job. It exceeds that of a step, because the job also runs quick steps before it, and saves.
func JobTimeout(stepTimeout time.Duration) time.Duration { return stepTimeout + stepTimeout/2 }

// CrashHook is called in tests after each attempt of a step. If it returns true, the result is lost, as in a crash.
type CrashHook func(flow, key string, position int, step Step) bool

// Params are the arguments of NewStore. Crash may be nil.
type Params struct {
	DB       *storage.DB
	Outbox   *events.Outbox
	Delivery events.Settings
	// Now is the node's clock, in UTC.
	Now   func() time.Time
	Log   *slog.Logger
	Crash CrashHook
}

// Store holds the runs of a module's flows. Its methods take a flow's full name, and package steps describes them.
type Store struct {
	p     Params
	table *table
	flows map[string]*Definition
	// started is when the module has started on this node.
	started time.Time
}

// NewStore adds the tables of flows to a database that is not open yet.
func NewStore(p Params) *Store {
	return &Store{p: p, table: newTable(p.DB), flows: make(map[string]*Definition)}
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
	}
}

func (s *Store) storedName(flow string) string { return strings.TrimPrefix(flow, s.p.DB.Module()+".") }

// validKey returns key, or "" if no run can have it.
func validKey(key string) string {
	if len(key) > maxKeyBytes || key != oneLine(key) {
		return ""
	}
	return key
}

// Start begins a run in the transaction of ctx, unless the key has one.
func (s *Store) Start(ctx context.Context, flow, key string, input any, deadline time.Duration) (started bool, err error) {
	f := s.flows[flow]
	data, err := encode(input)
	switch {
	case err != nil:
		return false, fmt.Errorf("start %s: %w", flow, err)
	case f == nil:
		return false, fmt.Errorf("start %s: module %s does not declare it with modules.Flow", flow, s.p.DB.Module())
	case !contract.InTransaction(ctx):
		return false, fmt.Errorf("start %s: not inside a transaction: use the context that storage.Transact passes to its function", flow)
	case validKey(key) == "":
		return false, status.New(status.Invalid, "", "the key of a run of %s must be one line of 1 to %d bytes, not %.300q", flow, maxKeyBytes, key)
	}
	err = s.createOrChange(ctx, flow, key, func(r *record) (bool, error) {
		started = r.status == unstarted
		if started {
			s.begin(ctx, f, r, data, deadline)
		}
		return started, nil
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
	r.Values = contract.EncodedValuesOf(ctx)
	r.Seed = cmp.Or(contract.CauseOf(ctx), rand.Text()) + f.Name // an event that is delivered again gets the same keys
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
func (s *Store) Signal(ctx context.Context, flow, key, topic string, event any) error {
	data, err := encode(event)
	if err != nil || validKey(key) == "" {
		return err
	}
	return s.createOrChange(ctx, flow, key, func(r *record) (bool, error) {
		if r.status == unstarted {
			r.Values = cmp.Or(r.Values, contract.EncodedValuesOf(ctx))
			keep := max(s.flows[flow].Keep, defaultKeep)
			r.setStatus(unstarted, s.p.Now(), keep)
		} else if !r.status.isOpen() {
			return false, nil
		}
		if r.Events == nil {
			r.Events = make(map[string][]json.RawMessage)
		}
		r.Events[topic] = append(r.Events[topic], data)
		if len(r.Events[topic]) > maxSteps {
			return false, fmt.Errorf("%d events of %s already wait for the run %q of %s: retry this one when it has taken them", maxSteps, topic, key, flow)
		}
		return true, nil
	})
}

// Requester says who asks for a change of a run.
type Requester int

// Only an operator may release a run that a restore has parked. Only an operator who names a parked run may cancel it in a step without an
// undo, and thereby vouches that the step has had no effect.
const (
	ByCode Requester = iota
	byOperatorInBulk
	byOperator
)

// Cancel has a run undone.
func (s *Store) Cancel(ctx context.Context, flow, key string, by Requester) error {
	return s.change(ctx, flow, key, func(r *record) (bool, error) {
		final := r.finalStep()
		isVouchedFor := r.status == Parked && by == byOperator
		switch {
		case r.status == Undone || r.status == Undoing:
			return false, nil
		case !r.status.isOpen():
			return false, r.errNotOpen()
		case final != nil && final.Status == Done:
			return false, status.New(status.Conflict, "too_late", "the run %q has done the step %q, which cannot be undone", key, final.Name)
		case r.status == Parked && by == ByCode:
			return false, status.New(status.Conflict, "run_undecided", "the run %q waits for an operator: try again later", key)
		case final != nil && !isVouchedFor:
			return false, status.New(status.Conflict, "run_undecided", "the run %q is in the step %q, which cannot be undone: "+
				"try again later, or cancel it by its key once it is parked", key, final.Name)
		}
		r.fail(status.New(status.Canceled, "", "the run was canceled"))
		if by != ByCode {
			r.IsRestored = false
		}
		r.reactivate(s.p.Now())
		return true, nil
	})
}

// Resume makes an open run try its step again now.
func (s *Store) Resume(ctx context.Context, flow, key string, by Requester) error {
	return s.change(ctx, flow, key, func(r *record) (bool, error) {
		switch {
		case !r.status.isOpen():
			return false, r.errNotOpen()
		case strings.HasPrefix(r.problem, restoredPrefix) && by == ByCode:
			return false, status.New(status.Conflict, "run_undecided", "the run %q comes from a backup, and waits for an operator", key)
		case r.problem == restoredProblem:
			r.releaseAfterRestore(s.p.Now())
		}
		r.reactivate(s.p.Now())
		return true, nil
	})
}

// drop ends an open run without any further step, even if the module no longer has its flow.
func (s *Store) drop(ctx context.Context, flow, key string, _ Requester) error {
	return s.change(ctx, flow, key, func(r *record) (bool, error) {
		if !r.status.isOpen() {
			return false, r.errNotOpen()
		}
		keep := defaultKeep
		if f := s.flows[flow]; f != nil {
			keep = f.Keep
		}
		r.setStatus(Dropped, s.p.Now(), keep)
		return true, nil
	})
}

// Park parks a run whose job has failed for the last time, for example because a step has killed the process.
func (s *Store) Park(ctx context.Context, flow, key string) error {
	return s.change(ctx, flow, key, func(r *record) (bool, error) {
		if !r.status.isActive() {
			return false, nil
		}
		r.park(s.p.Now(), "its job is parked: "+events.AttemptOf(ctx).Failure)
		return true, nil
	})
}

// State describes a run.
func (s *Store) State(ctx context.Context, flow, key string) (State, error) {
	r, _, err := s.table.get(ctx, s.storedName(flow), validKey(key))
	if errors.Is(err, sql.ErrNoRows) || r.status == unstarted {
		return State{}, errNoRun(flow, key)
	}
	if err != nil {
		return State{}, err
	}
	if err := r.checkValues(contract.EncodedValuesOf(ctx)); err != nil {
		return State{}, err
	}
	return r.state(s.p.DB.Module()), nil
}

func errNoRun(flow, key string) error {
	return status.New(status.NotFound, "run_not_found", "the flow %s has no run %.300q", flow, key)
}

// createOrChange is like change, but first tries edit on a new row.
func (s *Store) createOrChange(ctx context.Context, flow, key string, edit func(*record) (bool, error)) error {
	r := &record{flow: s.storedName(flow), key: key, status: unstarted}
	_, _ = edit(r) // it accepts an empty row
	// The event comes before the row, because a caller may commit although the outbox has refused it.
	if err := s.wake(ctx, flow, r, time.Time{}); err != nil {
		return err
	}
	if isNew, err := s.table.insert(ctx, r); isNew || err != nil {
		return err
	}
	return s.change(ctx, flow, key, edit)
}

// change locks a row and calls edit. If edit has changed the row, change saves it and wakes the run.
func (s *Store) change(ctx context.Context, flow, key string, edit func(*record) (isChanged bool, err error)) error {
	err := s.table.transact(ctx, func(ctx context.Context) error {
		r, err := s.table.lock(ctx, s.storedName(flow), validKey(key))
		if err != nil {
			return err
		}
		if err := r.checkValues(contract.EncodedValuesOf(ctx)); err != nil {
			return err
		}
		if isChanged, err := edit(r); !isChanged || err != nil {
			return err
		}
		if err := s.wake(ctx, flow, r, time.Time{}); err != nil {
			return err
		}
		return s.table.update(ctx, r)
	})
	if errors.Is(err, sql.ErrNoRows) {
		return errNoRun(flow, key)
	}
	return err
}

// wake has the job look at an active run at the given time, or at once if that is zero. Any other run loses its timer.
func (s *Store) wake(ctx context.Context, flow string, r *record, at time.Time) (err error) {
	event := Topic(flow).Fact(Wake{r.key})
	switch {
	case r.status.isActive() && at.IsZero():
		err = s.p.Outbox.Publish(ctx, event)
	case r.status.isActive():
		pause := at.Sub(s.p.Now()) // timers take the wall clock's time, which differs in tests and after a sudden jump
		r.HasTimer = true
		err = s.p.Outbox.PublishAt(ctx, time.Now().Add(pause), event)
	case r.HasTimer:
		_, err = s.p.Outbox.Cancel(ctx, Topic(flow), r.key)
	}
	return err
}

// Execute is the job of a flow. It continues a run until that waits or ends.
func (s *Store) Execute(ctx context.Context, flow, key string) error {
	j := &job{store: s, flow: s.flows[flow], began: time.Now()}
	for {
		err := s.readAndExecute(ctx, j, flow, key)
		if errors.Is(err, errChanged) {
			continue
		}
		mayLoseResult := j.unsaved != nil && status.CodeOf(err) == status.Unavailable // so a brief outage of the database repeats no step
		if !mayLoseResult || wake.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}

// readAndExecute reads a run, and continues it if it is active. After errChanged, the caller must try again.
func (s *Store) readAndExecute(ctx context.Context, j *job, flow, key string) error {
	r, restoredAt, err := s.table.get(ctx, s.storedName(flow), key)
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return nil
	case err != nil:
		return err
	case !r.status.isActive():
		return nil
	case restoredAt < 0:
		if err := parkIfRestored(ctx, s); err != nil {
			return err
		}
		return errChanged
	case r.CausedAt != 0 && r.CausedAt < restoredAt: // the lost data may have had a run for the same event
		r.park(s.p.Now(), restoredProblem)
		return s.table.update(ctx, r)
	default:
		return j.execute(contract.WithEncodedValues(ctx, r.Values), r)
	}
}

// Check calls each flow's function for its active runs, up to the first step that would have an effect. It calls report for each run that
// would be parked. db is a connection to data, which need not be open.
func (s *Store) Check(ctx context.Context, data storage.Unopened, db storage.DBTX, report func(State)) error {
	if found, err := data.HasTable(ctx, db, "holon_flow_runs"); !found {
		return err
	}
	check := func(r *record) {
		f := s.flows[s.p.DB.Module()+"."+r.flow]
		if f == nil {
			return
		}
		dryJob := &job{store: s, flow: f, isDry: true}
		_ = dryJob.execute(ctx, r) // it fails only to save
		if r.status == Parked {
			report(r.state(s.p.DB.Module()))
		}
	}
	return forEachRecord(ctx, db, check, data.Qualify(`SELECT `+columns+` FROM {holon_flow_runs} WHERE `+isActive))
}
