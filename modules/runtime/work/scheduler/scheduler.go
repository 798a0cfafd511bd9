package scheduler

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/ownschema"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/writeflag"
	"holon/modules/runtime/work/pertenant"
	"holon/modules/storage/schedule"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/jobs"
	"holon/transport/runtime/wake"
)

// State describes a schedule, and when its job last ran and will run next.
type State struct {
	Name string `json:"name"`
	Cron string `json:"cron"`
	Zone string `json:"zone,omitempty"`
	// Next is the next scheduled time. It is zero if the schedule runs only on request.
	Next time.Time `json:"next,omitzero"`
	// Began and Ended say when the job last ran. Ended is zero while the job is running, or if it was interrupted. Fault is the job's
	// error message, or empty if it did not fail.
	Began time.Time `json:"began,omitzero"`
	Ended time.Time `json:"ended,omitzero"`
	Fault string    `json:"fault,omitempty"`
	Retry Retry     `json:"retry,omitzero"`
}

// IsRunning reports whether an attempt has begun and not ended. It may have been interrupted.
func (s State) IsRunning() bool { return !s.Began.IsZero() && s.Ended.IsZero() }

//go:embed migrations/*.sql migrations/postgres/*.sql
var migrationFiles embed.FS

// clockCheckInterval is the longest sleep between two readings of the clock, because adjusting the clock does not wake a timer.
// storeRetryDelay is the pause after a database error.
const (
	clockCheckInterval = time.Minute
	storeRetryDelay    = 5 * time.Second
)

// Scheduler runs the schedules of one module, each in its own goroutine.
type Scheduler struct {
	entries []*parsedSchedule
	queries *moduledb.Queries[sqlconn.DBTX]
	// claimReads is for the queries that find out which node holds the lease on a schedule. These reads need no transaction.
	claimReads  *moduledb.Queries[sqlconn.DBTX]
	log         *slog.Logger
	now         func() time.Time
	retryDelays []time.Duration
	// outbox starts the jobs of schedule.ForEachTenant.
	outbox *delivery.Outbox
	// claimantID identifies this scheduler as the holder of leases on schedules in PostgreSQL. It is empty on SQLite, where only one
	// node runs the module.
	claimantID string
	// clockChanged wakes all schedules.
	clockChanged wake.Signal
	cancel       context.CancelFunc
	running      sync.WaitGroup
}

// parsedSchedule is a Schedule that is ready to run, with the function that computes its next time.
type parsedSchedule struct {
	schedule.Schedule
	// perTenant is nil unless Run is from schedule.ForEachTenant.
	perTenant *pertenant.Work
	// nextTime returns the first scheduled time after the given one, or the zero time if there is none.
	nextTime func(time.Time) time.Time
	// storedName returns the name of the schedule's rows, which a renamed schedule keeps.
	storedName func() string
	// runRequests receives a notification when an immediate run is requested.
	runRequests chan struct{}
	// lastFinished is the state after the last finished run. It is nil while this node does not run the schedule.
	lastFinished atomic.Pointer[State]
}

// New validates the schedules of a module, and returns their scheduler. db must not be open yet, because New attaches migrations to
// it. now returns the current time.
func New(db *moduledb.DB, schedules []schedule.Schedule, log *slog.Logger, now func() time.Time) (*Scheduler, error) {
	s := &Scheduler{log: log, now: now}
	if db.Shared() { // on PostgreSQL, where other nodes run the same schedules
		s.claimantID = rand.Text()
	}
	seen := make(map[string]bool)
	for _, schedule := range schedules {
		if !strings.HasPrefix(schedule.Name, db.Module()+".") || seen[schedule.Name] || schedule.Run == nil {
			return nil, fmt.Errorf("schedule %q of module %s: it needs a unique name that begins with %s., and a Run function", schedule.Name, db.Module(), db.Module())
		}
		seen[schedule.Name] = true
		next, err := parseSchedule(schedule.Cron, schedule.Zone)
		perTenant := pertenant.Of(schedule.Run)
		if err := cmp.Or(err, checkTenant(db, perTenant)); err != nil {
			return nil, fmt.Errorf("schedule %q: %w", schedule.Name, err)
		}
		s.entries = append(s.entries, &parsedSchedule{Schedule: schedule, perTenant: perTenant, nextTime: next, runRequests: make(chan struct{}, 1),
			storedName: func() string { return schedule.Name }})
	}
	migrations, err := fs.Sub(migrationFiles, "migrations")
	if err != nil {
		return nil, err
	}
	db.Attach(Tables().Migrations, migrations)
	prepare := func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) {
		return ownTables{c, ownschema.Qualifier(db)}, nil
	}
	s.queries, s.claimReads = moduledb.Bind(db, prepare), moduledb.BindReadCommitted(db, prepare)
	return s, nil
}

// SetRetryDelays sets the delay after each failed attempt of a run. holon calls it before Start.
func (s *Scheduler) SetRetryDelays(delays []time.Duration) { s.retryDelays = delays }

// StoreUnder makes the scheduler keep each schedule's times and claim under the name that storedName returns. A renamed schedule then
// shares them with the release before. holon calls it before Start.
func (s *Scheduler) StoreUnder(storedName func(name string) string) {
	for _, e := range s.entries {
		e.storedName = func() string { return storedName(e.Name) }
	}
}

// ownTables runs the scheduler's statements on its own tables, even if the module has adopted tables with the same names.
type ownTables struct {
	sqlconn.DBTX
	qualify func(statement string) string
}

func (t ownTables) ExecContext(ctx context.Context, statement string, args ...any) (sql.Result, error) {
	return t.DBTX.ExecContext(ctx, t.qualify(statement), args...)
}

func (t ownTables) QueryRowContext(ctx context.Context, statement string, args ...any) *sql.Row {
	return t.DBTX.QueryRowContext(ctx, t.qualify(statement), args...)
}

// Start starts the schedules in the background. They run until Stop is called, even if ctx ends.
func (s *Scheduler) Start(ctx context.Context) error {
	ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	for _, e := range s.entries {
		if s.claimantID != "" {
			s.running.Go(func() { s.runWhenLeaseAvailable(ctx, e) })
			continue
		}
		s.running.Go(func() { s.runLoop(ctx, e) })
	}
	return nil
}

// Stop cancels the runs in progress, and waits until they have returned.
func (s *Scheduler) Stop() {
	if s.cancel != nil {
		s.cancel()
		s.running.Wait()
	}
}

// States returns the state of each schedule, in the order of declaration.
func (s *Scheduler) States(ctx context.Context) ([]State, error) {
	out := make([]State, len(s.entries))
	for i, e := range s.entries {
		state, spec, err := s.readState(ctx, e)
		if err != nil {
			return nil, err
		}
		if spec != e.definition() { // the stored time is that of another definition
			state.Next = time.Time{}
		}
		out[i] = state
	}
	return out, nil
}

// Failed returns the schedules whose last finished attempt failed, as they were after it. A requested pause is no failure. Failed reads
// only memory. On PostgreSQL, it omits the schedules that another node runs.
func (s *Scheduler) Failed() (failed []State) {
	for _, e := range s.entries {
		if state := e.lastFinished.Load(); state != nil && state.Fault != "" && !state.Retry.IsPaused {
			failed = append(failed, *state)
		}
	}
	return failed
}

// Run requests an immediate run of the named schedule, and reports whether that schedule exists. If a run is in progress, the new run
// follows it.
func (s *Scheduler) Run(name string) bool {
	for _, e := range s.entries {
		if e.Name == name {
			wake.Notify(e.runRequests)
			return true
		}
	}
	return false
}

// ClockChanged makes the scheduler read its clock at once, instead of within a minute.
func (s *Scheduler) ClockChanged() { s.clockChanged.Send() }

// runLoop runs a schedule when it is due or requested, until ctx ends.
func (s *Scheduler) runLoop(ctx context.Context, e *parsedSchedule) {
	defer e.lastFinished.Store(nil)
	for ctx.Err() == nil {
		clockChanged := s.clockChanged.Next()
		wait, err := s.runIfDue(ctx, e)
		if err != nil && ctx.Err() == nil {
			s.log.Error("cannot read or write the state of a schedule, retrying", "schedule", e.Name, "err", err)
			wait = storeRetryDelay
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		case <-clockChanged:
		case <-e.runRequests:
			if err := s.runOnRequest(ctx, e); err != nil && ctx.Err() == nil {
				s.log.Error("cannot record a requested run", "schedule", e.Name, "err", err)
			}
		}
	}
}

// runOnRequest starts a new run, which has all its attempts.
func (s *Scheduler) runOnRequest(ctx context.Context, e *parsedSchedule) error {
	state, _, err := s.readState(ctx, e)
	if err != nil {
		return err
	}
	state.Retry = Retry{}
	return s.runJobAndSaveResult(ctx, e, state)
}

// runIfDue runs the schedule if it is due or its last run was interrupted. It returns how long to wait before the next check.
func (s *Scheduler) runIfDue(ctx context.Context, e *parsedSchedule) (time.Duration, error) {
	state, spec, err := s.readState(ctx, e)
	if err != nil {
		return 0, err
	}
	if !state.Ended.IsZero() {
		e.lastFinished.Store(new(state))
	}
	now := s.now()
	switch {
	case spec != e.definition() || e.isNextRunTooFarAhead(state.Next, now):
		state.Next = e.nextTime(now)
		if !state.Retry.At.IsZero() {
			state.Retry.At = now
		}
		return 0, s.writeState(ctx, e, state)
	case state.IsRunning() || hasCome(state.Due(), now):
		return 0, s.runJobAndSaveResult(ctx, e, state)
	case state.Due().IsZero():
		return clockCheckInterval, nil
	default:
		return min(state.Due().Sub(now), clockCheckInterval), nil
	}
}

func hasCome(t, now time.Time) bool { return !t.IsZero() && !t.After(now) }

// isNextRunTooFarAhead detects that the clock was set far back. It reports whether next, the saved time for the job, is later than the
// next two scheduled times after now. After a smaller clock change the saved time stays valid, so that the job does not run twice.
func (e *parsedSchedule) isNextRunTooFarAhead(next, now time.Time) bool {
	first := e.nextTime(now)
	if first.IsZero() || !next.After(first) {
		return false
	}
	second := e.nextTime(first)
	return !second.IsZero() && next.After(second)
}

// runJobAndSaveResult makes one attempt, and saves its start and its result in the database. A retry or a requested run does not change
// the next scheduled time. If scheduled times pass while the job is running, the job runs once more afterwards.
func (s *Scheduler) runJobAndSaveResult(ctx context.Context, e *parsedSchedule, state State) error {
	state.Began, state.Ended, state.Fault = s.now(), time.Time{}, ""
	earlier := Retry{Failures: state.Retry.Failures, Outages: state.Retry.Outages}
	if hasCome(state.Next, state.Began) { // a new run takes the place of a failing one
		earlier = Retry{}
	}
	if !state.Next.After(state.Began) {
		state.Next = e.nextTime(state.Began)
	}
	state.Retry = earlier
	if err := s.writeState(ctx, e, state); err != nil {
		return err
	}
	err := s.callWithRecover(ctx, e, state)
	if err != nil && ctx.Err() != nil {
		return ctx.Err() // the run stays recorded as unfinished, so it starts again
	}
	if state.Ended = s.now(); state.Ended.Before(state.Began) { // the clock was set back
		state.Ended = state.Began
	}
	state.Retry = Retry{}
	if err != nil {
		state.Fault = strings.ToValidUTF8(strings.ReplaceAll(err.Error(), "\x00", "\uFFFD"), "\uFFFD") // PostgreSQL rejects NUL and invalid UTF-8
		state.Retry = earlier.after(jobs.CountOwnCancellation(ctx, err), s.now().UTC(), s.retryDelays)
		s.logFailure(state, err)
	}
	return s.writeState(context.WithoutCancel(ctx), e, state) // record a finished run even while the node stops
}

func (s *Scheduler) logFailure(state State, err error) {
	switch {
	case state.Retry.At.IsZero():
		s.log.Error("scheduled run failed", "schedule", state.Name, "err", err, "hint", "no attempt is left: holon schedules run "+state.Name)
	case !state.Retry.IsPaused:
		s.log.Error("scheduled run failed", "schedule", state.Name, "err", err, "retry_at", state.Due())
	}
}

// callWithRecover calls the schedule's Run function or starts the jobs of its tenants, and turns a panic into an error.
func (s *Scheduler) callWithRecover(ctx context.Context, e *parsedSchedule, state State) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v\n%s", r, debug.Stack())
		}
	}()
	if err := ctx.Err(); err != nil { // recording the start may have taken longer than the claim lasts
		return err
	}
	if e.perTenant != nil {
		return s.startTenantJobs(ctx, e, state)
	}
	return e.Run(ctx)
}

// definition returns the schedule's time zone and cron expression as one string. The string is saved in the database, to detect that the
// definition has changed.
func (e *parsedSchedule) definition() string { return e.Zone + " " + e.Cron }

// readState reads from the database when a schedule's job last ran and will run next. spec is the time zone and cron expression that
// were saved with those times. If nothing is stored yet, the times are zero and spec is empty.
func (s *Scheduler) readState(ctx context.Context, e *parsedSchedule) (state State, spec string, err error) {
	var next, began, ended int64
	var outcome string
	err = s.queries.Read(ctx, func(ctx context.Context, q sqlconn.DBTX) error {
		err := q.QueryRowContext(ctx, "SELECT spec, next, began, ended, outcome FROM {schedules} WHERE name = $1", e.storedName()).
			Scan(&spec, &next, &began, &ended, &outcome)
		if errors.Is(err, sql.ErrNoRows) {
			return nil
		}
		return err
	})
	state.Name, state.Cron, state.Zone = e.Name, e.Cron, e.Zone
	state.Next, state.Began, state.Ended = fromMicros(next), fromMicros(began), fromMicros(ended)
	state.Fault, state.Retry = decodeOutcome(outcome)
	return state, spec, err
}

// writeState stores a schedule's state. It returns errClaimLost if another node has taken the schedule over.
func (s *Scheduler) writeState(ctx context.Context, e *parsedSchedule, state State) error {
	return s.queries.Write(writeflag.Upkeep.Set(ctx), func(ctx context.Context, q sqlconn.DBTX) error {
		return s.writeStateInTx(ctx, q, e, state)
	})
}

func (s *Scheduler) writeStateInTx(ctx context.Context, q sqlconn.DBTX, e *parsedSchedule, state State) error {
	if err := s.renewLeaseInTx(ctx, q, e); err != nil {
		return err
	}
	_, err := q.ExecContext(ctx, `INSERT INTO {schedules} (name, spec, next, began, ended, outcome) VALUES ($1, $2, $3, $4, $5, $6)
		ON CONFLICT (name) DO UPDATE SET spec = excluded.spec, next = excluded.next, began = excluded.began, ended = excluded.ended,
			outcome = excluded.outcome`, e.storedName(), e.definition(), toMicros(state.Next), toMicros(state.Began), toMicros(state.Ended),
		encodeOutcome(state.Fault, state.Retry))
	return err
}

// toMicros converts a time to its stored form: microseconds since 1970, or 0 for the zero time.
func toMicros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

func fromMicros(micros int64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(micros).UTC()
}
