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
	"holon/transport/runtime/wake"
)

// State describes a schedule, and when its job last ran and will run next.
type State struct {
	Name string `json:"name"`
	Cron string `json:"cron"`
	Zone string `json:"zone,omitempty"`
	// Next is the time of the next run. It is zero if the schedule never runs again.
	Next time.Time `json:"next,omitzero"`
	// Began and Ended say when the job last ran. Ended is zero while the job is running, or if it was interrupted. Fault is the job's
	// error message, or empty if it did not fail.
	Began time.Time `json:"began,omitzero"`
	Ended time.Time `json:"ended,omitzero"`
	Fault string    `json:"fault,omitempty"`
}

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
	claimReads *moduledb.Queries[sqlconn.DBTX]
	log        *slog.Logger
	now        func() time.Time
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
		next, warning, err := parseSchedule(schedule.Cron, schedule.Zone)
		perTenant := pertenant.Of(schedule.Run)
		if err := cmp.Or(err, checkTenant(db, perTenant)); err != nil {
			return nil, fmt.Errorf("schedule %q: %w", schedule.Name, err)
		}
		if warning != "" {
			log.Warn("a schedule may not run as meant", "schedule", schedule.Name, "cron", schedule.Cron, "why", warning)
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
		var err error
		if out[i], _, err = s.readState(ctx, e); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Failed returns the schedules whose last finished run failed, as they were after that run. It reads only memory. On PostgreSQL, it
// omits the schedules that another node runs.
func (s *Scheduler) Failed() (failed []State) {
	for _, e := range s.entries {
		if state := e.lastFinished.Load(); state != nil && state.Fault != "" {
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
			if err := s.runJobAndSaveResult(ctx, e); err != nil && ctx.Err() == nil {
				s.log.Error("cannot record a requested run", "schedule", e.Name, "err", err)
			}
		}
	}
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
	interrupted := !state.Began.IsZero() && state.Ended.IsZero()
	switch {
	case spec != e.definition() || e.isNextRunTooFarAhead(state.Next, now):
		state.Next = e.nextTime(now)
		if err := s.writeState(ctx, e, state); err != nil {
			return 0, err
		}
	case interrupted || !state.Next.IsZero() && !state.Next.After(now):
		return 0, s.runJobAndSaveResult(ctx, e)
	}
	if state.Next.IsZero() {
		return clockCheckInterval, nil
	}
	return min(max(state.Next.Sub(now), 0), clockCheckInterval), nil
}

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

// runJobAndSaveResult runs a schedule's job once, and saves its start and its result in the database. Running the job on request does not
// change its next scheduled time. If scheduled times pass while the job is running, the job runs once more afterwards.
func (s *Scheduler) runJobAndSaveResult(ctx context.Context, e *parsedSchedule) error {
	state, _, err := s.readState(ctx, e)
	if err != nil {
		return err
	}
	state.Began, state.Ended, state.Fault = s.now(), time.Time{}, ""
	if !state.Next.After(state.Began) {
		state.Next = e.nextTime(state.Began)
	}
	if err := s.writeState(ctx, e, state); err != nil {
		return err
	}
	err = s.callWithRecover(ctx, e, state)
	if err != nil && ctx.Err() != nil {
		return ctx.Err() // the run stays recorded as unfinished, so it starts again
	}
	if err != nil {
		state.Fault = strings.ToValidUTF8(strings.ReplaceAll(err.Error(), "\x00", "\uFFFD"), "\uFFFD") // PostgreSQL rejects NUL and invalid UTF-8
		s.log.Error("scheduled run failed", "schedule", e.Name, "err", err)
	}
	if state.Ended = s.now(); state.Ended.Before(state.Began) { // the clock was set back
		state.Ended = state.Began
	}
	return s.writeState(context.WithoutCancel(ctx), e, state) // record a finished run even while the node stops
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
	err = s.queries.Read(ctx, func(ctx context.Context, q sqlconn.DBTX) error {
		err := q.QueryRowContext(ctx, "SELECT spec, next, began, ended, outcome FROM {schedules} WHERE name = $1", e.storedName()).
			Scan(&spec, &next, &began, &ended, &state.Fault)
		if errors.Is(err, sql.ErrNoRows) {
			return nil
		}
		return err
	})
	state.Name, state.Cron, state.Zone = e.Name, e.Cron, e.Zone
	state.Next, state.Began, state.Ended = fromMicros(next), fromMicros(began), fromMicros(ended)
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
			outcome = excluded.outcome`, e.storedName(), e.definition(), toMicros(state.Next), toMicros(state.Began), toMicros(state.Ended), state.Fault)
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
