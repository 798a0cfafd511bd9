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
var embedded embed.FS

// lookAgain is how often the time is looked at: a clock that is set wakes nobody. unwritten is the pause when the store cannot be asked.
const (
	lookAgain = time.Minute
	unwritten = 5 * time.Second
)

// Scheduler has the schedules of one module.
type Scheduler struct {
	list    []*entry
	queries *storage.Queries[storage.DBTX]
	// claims are for reads of who keeps a schedule, which need no transaction.
	claims *storage.Queries[storage.DBTX]
	log    *slog.Logger
	now    func() time.Time
	// node names this book where several nodes have the schedules, and is empty elsewhere.
	node    string
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// entry is a schedule in the book.
type entry struct {
	Schedule
	next func(time.Time) time.Time
	// asked is told when somebody wants a run now.
	asked chan struct{}
}

// New returns the book of a module whose database is not open yet. now is the clock.
func New(db *storage.DB, list []Schedule, log *slog.Logger, now func() time.Time) (*Scheduler, error) {
	b := &Scheduler{log: log, now: now}
	if db.Shared() {
		b.node = rand.Text()
	}
	seen := make(map[string]bool)
	for _, s := range list {
		if !strings.HasPrefix(s.Name, db.Module()+".") || seen[s.Name] || s.Run == nil {
			return nil, fmt.Errorf("schedule %q of module %s: it needs a name of its own that begins with %s., and a Run", s.Name, db.Module(), db.Module())
		}
		seen[s.Name] = true
		next, doubt, err := times(s.Cron, s.Zone)
		if err != nil {
			return nil, fmt.Errorf("schedule %q: %w", s.Name, err)
		}
		if doubt != "" {
			log.Warn("a schedule may not run as meant", "schedule", s.Name, "cron", s.Cron, "why", doubt)
		}
		b.list = append(b.list, &entry{Schedule: s, next: next, asked: make(chan struct{}, 1)})
	}
	migrations, err := fs.Sub(embedded, "migrations")
	if err != nil {
		return nil, err
	}
	db.Attach("schedule", migrations)
	plain := func(_ context.Context, c storage.DBTX) (storage.DBTX, error) { return c, nil }
	b.queries, b.claims = storage.Bind(db, plain), storage.BindReadCommitted(db, plain)
	return b, nil
}

// Start begins to keep the times.
func (b *Scheduler) Start(ctx context.Context) error {
	ctx, b.cancel = context.WithCancel(context.WithoutCancel(ctx))
	for _, e := range b.list {
		if b.node != "" {
			b.running.Go(func() { b.share(ctx, e) })
			continue
		}
		b.running.Go(func() { b.keep(ctx, e) })
	}
	return nil
}

// Stop ends runs that are at work, and returns when they have.
func (b *Scheduler) Stop() {
	if b.cancel != nil {
		b.cancel()
		b.running.Wait()
	}
}

// States tells of all schedules, as they were declared.
func (b *Scheduler) States(ctx context.Context) ([]State, error) {
	out := make([]State, len(b.list))
	for i, e := range b.list {
		var err error
		if out[i], _, err = b.read(ctx, e); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Run has a schedule run now, or as soon as the run that is at work has ended. It reports whether the book has one of that name.
func (b *Scheduler) Run(name string) bool {
	for _, e := range b.list {
		if e.Name == name {
			wake.Notify(e.asked)
			return true
		}
	}
	return false
}

// keep runs a schedule at its times until ctx ends.
func (b *Scheduler) keep(ctx context.Context, e *entry) {
	for ctx.Err() == nil {
		wait, err := b.look(ctx, e)
		if err != nil && ctx.Err() == nil {
			b.log.Error("schedule not kept, trying again", "schedule", e.Name, "err", err)
			wait = unwritten
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		case <-e.asked:
			if err := b.run(ctx, e); err != nil && ctx.Err() == nil {
				b.log.Error("run not noted", "schedule", e.Name, "err", err)
			}
		}
	}
}

// look runs what is due, and returns how long there is nothing to do.
func (b *Scheduler) look(ctx context.Context, e *entry) (time.Duration, error) {
	s, spec, err := b.read(ctx, e)
	if err != nil {
		return 0, err
	}
	now := b.now()
	interrupted := !s.Began.IsZero() && s.Ended.IsZero()
	switch {
	case spec != e.spec() || e.tooFar(s.Next, now):
		s.Next = e.next(now)
		if err := b.write(ctx, e, s); err != nil {
			return 0, err
		}
	case interrupted || !s.Next.IsZero() && !s.Next.After(now):
		return 0, b.run(ctx, e)
	}
	if s.Next.IsZero() {
		return lookAgain, nil
	}
	return min(max(s.Next.Sub(now), 0), lookAgain), nil
}

// tooFar reports whether the next run comes after two others would: it was set by a clock that was ahead and has been set back by more
// than the time between two runs. After less than that the run has been, and does not come twice.
func (e *entry) tooFar(next, now time.Time) bool {
	first := e.next(now)
	if first.IsZero() || !next.After(first) {
		return false
	}
	second := e.next(first)
	return !second.IsZero() && next.After(second)
}

// run does the work and notes what came of it. A run by hand leaves the next one where it is. Times that pass during a run are made up for
// by the next one.
func (b *Scheduler) run(ctx context.Context, e *entry) error {
	s, _, err := b.read(ctx, e)
	if err != nil {
		return err
	}
	s.Began, s.Ended, s.Fault = b.now(), time.Time{}, ""
	if !s.Next.After(s.Began) {
		s.Next = e.next(s.Began)
	}
	if err := b.write(ctx, e, s); err != nil {
		return err
	}
	err = work(ctx, e)
	if err != nil && ctx.Err() != nil {
		return ctx.Err() // the next start finds that it has not ended
	}
	if err != nil {
		s.Fault = strings.ToValidUTF8(strings.ReplaceAll(err.Error(), "\x00", "\uFFFD"), "\uFFFD") // PostgreSQL stores no other text
		b.log.Error("scheduled run failed", "schedule", e.Name, "err", err)
	}
	if s.Ended = b.now(); s.Ended.Before(s.Began) { // the clock was set back
		s.Ended = s.Began
	}
	return b.write(context.WithoutCancel(ctx), e, s) // what is done is done, also when the node stops
}

// work calls the module's code, whose panic is a failure of this run alone.
func work(ctx context.Context, e *entry) (err error) {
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

func (b *Scheduler) read(ctx context.Context, e *entry) (s State, spec string, err error) {
	var next, began, ended int64
	err = b.queries.Read(ctx, func(ctx context.Context, q storage.DBTX) error {
		err := q.QueryRowContext(ctx, "SELECT spec, next, began, ended, outcome FROM schedules WHERE name = $1", e.Name).
			Scan(&spec, &next, &began, &ended, &s.Fault)
		if errors.Is(err, sql.ErrNoRows) {
			return nil
		}
		return err
	})
	s.Name, s.Cron, s.Zone = e.Name, e.Cron, e.Zone
	s.Next, s.Began, s.Ended = at(next), at(began), at(ended)
	return s, spec, err
}

func (b *Scheduler) write(ctx context.Context, e *entry, s State) error {
	return b.queries.Write(upkeep.Mark(ctx), func(ctx context.Context, q storage.DBTX) error {
		if err := b.fence(ctx, q, e); err != nil {
			return err
		}
		_, err := q.ExecContext(ctx, `INSERT INTO schedules (name, spec, next, began, ended, outcome) VALUES ($1, $2, $3, $4, $5, $6)
			ON CONFLICT (name) DO UPDATE SET spec = excluded.spec, next = excluded.next, began = excluded.began, ended = excluded.ended,
				outcome = excluded.outcome`, e.Name, e.spec(), micros(s.Next), micros(s.Began), micros(s.Ended), s.Fault)
		return err
	})
}

// Times are kept as microseconds since 1970, and 0 is none.
func micros(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMicro()
}

func at(micros int64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(micros).UTC()
}
