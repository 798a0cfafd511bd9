package schedule

import (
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
	"time"

	"holon/modules/storage"
	"holon/modules/storage/internal/upkeep"
	"holon/transport/wake"
)

// Schedule describes work that runs at calendar times. modules.Schedules takes a list of them.
type Schedule struct {
	// Name is "<module>.<purpose>" in snake_case. Operators use it in commands.
	Name string
	// Cron has five fields: minute, hour, day of the month, month, day of the week. It can also be @daily, or @every 10m or 1d. Zone is its
	// time zone, such as Europe/Berlin; empty means UTC.
	Cron, Zone string
	// Run does the work. Its context ends when the node stops, or has not reached its database server for 7 s. The run then starts again,
	// at the next start or on another node. Run has 3 s to return, or it may overlap with the new run.
	Run func(ctx context.Context) error
}

// State is what is known of a schedule.
type State struct {
	Name string `json:"name"`
	Cron string `json:"cron"`
	Zone string `json:"zone,omitempty"`
	// Next is when it runs next, zero for never.
	Next time.Time `json:"next,omitzero"`
	// Began and Ended are those of the last run; one that is at work has not ended. Fault is why it failed, empty where it did not.
	Began time.Time `json:"began,omitzero"`
	Ended time.Time `json:"ended,omitzero"`
	Fault string    `json:"fault,omitempty"`
}

//go:embed migrations/*.sql migrations/postgres/*.sql
var migrationFiles embed.FS

// clockCheckInterval is how often the time is looked at: a clock that is set wakes nobody. unwritten is the pause when the store cannot be asked.
const (
	clockCheckInterval = time.Minute
	storeRetryDelay    = 5 * time.Second
)

// Scheduler has the schedules of one module.
type Scheduler struct {
	entries []*entry
	queries *storage.Queries[storage.DBTX]
	// claimReads are for reads of who keeps a schedule, which need no transaction.
	claimReads *storage.Queries[storage.DBTX]
	log        *slog.Logger
	now        func() time.Time
	// claimantID names this book where several nodes have the schedules, and is empty elsewhere.
	claimantID string
	cancel     context.CancelFunc
	running    sync.WaitGroup
}

// entry is a schedule in the book.
type entry struct {
	Schedule
	nextTime func(time.Time) time.Time
	// runRequests is told when somebody wants a run now.
	runRequests chan struct{}
}

// New returns the book of a module whose database is not open yet. now is the clock.
func New(db *storage.DB, list []Schedule, log *slog.Logger, now func() time.Time) (*Scheduler, error) {
	s := &Scheduler{log: log, now: now}
	if db.Shared() {
		s.claimantID = rand.Text()
	}
	seen := make(map[string]bool)
	for _, schedule := range list {
		if !strings.HasPrefix(schedule.Name, db.Module()+".") || seen[schedule.Name] || schedule.Run == nil {
			return nil, fmt.Errorf("schedule %q of module %s: it needs a unique name that begins with %s., and a Run function", schedule.Name, db.Module(), db.Module())
		}
		seen[schedule.Name] = true
		next, warning, err := parseSchedule(schedule.Cron, schedule.Zone)
		if err != nil {
			return nil, fmt.Errorf("schedule %q: %w", schedule.Name, err)
		}
		if warning != "" {
			log.Warn("a schedule may not run as meant", "schedule", schedule.Name, "cron", schedule.Cron, "why", warning)
		}
		s.entries = append(s.entries, &entry{Schedule: schedule, nextTime: next, runRequests: make(chan struct{}, 1)})
	}
	migrations, err := fs.Sub(migrationFiles, "migrations")
	if err != nil {
		return nil, err
	}
	db.Attach("schedule", migrations)
	identity := func(_ context.Context, c storage.DBTX) (storage.DBTX, error) { return c, nil }
	s.queries, s.claimReads = storage.Bind(db, identity), storage.BindReadCommitted(db, identity)
	return s, nil
}

// Start begins to keep the times.
func (s *Scheduler) Start(ctx context.Context) error {
	ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx))
	for _, e := range s.entries {
		if s.claimantID != "" {
			s.running.Go(func() { s.claimLoop(ctx, e) })
			continue
		}
		s.running.Go(func() { s.runLoop(ctx, e) })
	}
	return nil
}

// Stop ends runs that are at work, and returns when they have.
func (s *Scheduler) Stop() {
	if s.cancel != nil {
		s.cancel()
		s.running.Wait()
	}
}

// States tells of all schedules, as they were declared.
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

// Run has a schedule run now, or as soon as the run that is at work has ended. It reports whether the book has one of that name.
func (s *Scheduler) Run(name string) bool {
	for _, e := range s.entries {
		if e.Name == name {
			wake.Notify(e.runRequests)
			return true
		}
	}
	return false
}

// runLoop runs a schedule at its times until ctx ends.
func (s *Scheduler) runLoop(ctx context.Context, e *entry) {
	for ctx.Err() == nil {
		wait, err := s.runIfDue(ctx, e)
		if err != nil && ctx.Err() == nil {
			s.log.Error("cannot read or write the state of a schedule, retrying", "schedule", e.Name, "err", err)
			wait = storeRetryDelay
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		case <-e.runRequests:
			if err := s.runOnce(ctx, e); err != nil && ctx.Err() == nil {
				s.log.Error("cannot record a requested run", "schedule", e.Name, "err", err)
			}
		}
	}
}

// runIfDue runs what is due, and returns how long there is nothing to do.
func (s *Scheduler) runIfDue(ctx context.Context, e *entry) (time.Duration, error) {
	state, spec, err := s.readState(ctx, e)
	if err != nil {
		return 0, err
	}
	now := s.now()
	interrupted := !state.Began.IsZero() && state.Ended.IsZero()
	switch {
	case spec != e.spec() || e.isTooFarAhead(state.Next, now):
		state.Next = e.nextTime(now)
		if err := s.writeState(ctx, e, state); err != nil {
			return 0, err
		}
	case interrupted || !state.Next.IsZero() && !state.Next.After(now):
		return 0, s.runOnce(ctx, e)
	}
	if state.Next.IsZero() {
		return clockCheckInterval, nil
	}
	return min(max(state.Next.Sub(now), 0), clockCheckInterval), nil
}

// isTooFarAhead reports whether the next run comes after two others would: it was set by a clock that was ahead and has been set back by more
// than the time between two runs. After less than that the run has been, and does not come twice.
func (e *entry) isTooFarAhead(next, now time.Time) bool {
	first := e.nextTime(now)
	if first.IsZero() || !next.After(first) {
		return false
	}
	second := e.nextTime(first)
	return !second.IsZero() && next.After(second)
}

// runOnce does the work and notes what came of it. A run by hand leaves the next one where it is. Times that pass during a run are made up for
// by the next one.
func (s *Scheduler) runOnce(ctx context.Context, e *entry) error {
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
	err = callRun(ctx, e)
	if err != nil && ctx.Err() != nil {
		return ctx.Err() // the next start finds that it has not ended
	}
	if err != nil {
		state.Fault = strings.ToValidUTF8(strings.ReplaceAll(err.Error(), "\x00", "\uFFFD"), "\uFFFD") // PostgreSQL stores no other text
		s.log.Error("scheduled run failed", "schedule", e.Name, "err", err)
	}
	if state.Ended = s.now(); state.Ended.Before(state.Began) { // the clock was set back
		state.Ended = state.Began
	}
	return s.writeState(context.WithoutCancel(ctx), e, state) // what is done is done, also when the node stops
}

// callRun calls the module's code, whose panic is a failure of this run alone.
func callRun(ctx context.Context, e *entry) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v\n%s", r, debug.Stack())
		}
	}()
	if err := ctx.Err(); err != nil { // the write before it may have outlasted the claim
		return err
	}
	return e.Run(ctx)
}

func (e *entry) spec() string { return e.Zone + " " + e.Cron }

func (s *Scheduler) readState(ctx context.Context, e *entry) (state State, spec string, err error) {
	var next, began, ended int64
	err = s.queries.Read(ctx, func(ctx context.Context, q storage.DBTX) error {
		err := q.QueryRowContext(ctx, "SELECT spec, next, began, ended, outcome FROM schedules WHERE name = $1", e.Name).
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

func (s *Scheduler) writeState(ctx context.Context, e *entry, state State) error {
	return s.queries.Write(upkeep.Mark(ctx), func(ctx context.Context, q storage.DBTX) error {
		if err := s.fence(ctx, q, e); err != nil {
			return err
		}
		_, err := q.ExecContext(ctx, `INSERT INTO schedules (name, spec, next, began, ended, outcome) VALUES ($1, $2, $3, $4, $5, $6)
			ON CONFLICT (name) DO UPDATE SET spec = excluded.spec, next = excluded.next, began = excluded.began, ended = excluded.ended,
				outcome = excluded.outcome`, e.Name, e.spec(), toMicros(state.Next), toMicros(state.Began), toMicros(state.Ended), state.Fault)
		return err
	})
}

// Times are kept as microseconds since 1970, and 0 is none.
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
