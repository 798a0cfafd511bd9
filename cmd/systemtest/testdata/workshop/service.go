package workshop

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"time"

	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// Pause is the length of the sleeps, deadlines and timers, and of the pauses before retries.
const Pause = time.Hour

// Parcels is how many steps a long run takes before it waits. holon moves the steps of such a run into pages.
const Parcels = 20

var (
	fulfil     = steps.Flow[Task]{Name: "task.fulfil", Key: taskName}
	errStalled = errors.New("left for a later release")
)

type service struct {
	db      *sql.DB
	outbox  *events.Outbox
	replies *idempotency.Store
	runs    *steps.Store
	bank    Bank
	stalls  bool
}

func newService(db *sql.DB, outbox *events.Outbox, replies *idempotency.Store, runs *steps.Store, bank Bank) *service {
	return &service{db, outbox, replies, runs, bank, os.Getenv(StallVariable) != ""}
}

// Begin starts the work, and returns a random text, which only a stored reply can repeat.
func (s *service) Begin(ctx context.Context, r Request) (string, error) {
	reply, _, err := idempotency.Do(ctx, s.replies, begin.Name, r.Once, func(ctx context.Context) (string, error) {
		return rand.Text(), s.startWork(ctx, r.Kind, r.Name)
	})
	return reply, err
}

func (s *service) startWork(ctx context.Context, kind, name string) error {
	switch kind {
	case "signal":
		return s.outbox.Publish(ctx, wasApproved.Fact(Task{name, "approved"}))
	case "job": // the second event waits for the first, because they share a key
		return errors.Join(s.outbox.Publish(ctx, wasQueued.Fact(Task{name, "first"})), s.outbox.Publish(ctx, wasQueued.Fact(Task{name, "second"})))
	case "timer":
		due := time.Now().Add(Pause)
		if name == "distant" {
			due = due.AddDate(1, 0, 0)
		}
		return s.outbox.PublishAt(ctx, due, isDue.Fact(Task{name, "fire"}))
	}
	flow := fulfil
	switch name {
	case "overdue", "long-overdue":
		flow.Deadline = Pause
	case "long": // the signal waits in a page while the run sleeps
		if err := s.outbox.Publish(ctx, wasApproved.Fact(Task{name, "approved"})); err != nil {
			return err
		}
	}
	_, err := flow.Start(ctx, s.runs, Task{Name: name})
	return err
}

func (s *service) Get(ctx context.Context, name string) (Progress, error) {
	run, err := fulfil.State(ctx, s.runs, name)
	if err != nil && status.CodeOf(err) != status.NotFound {
		return Progress{}, err
	}
	rows, err := s.db.QueryContext(ctx, `SELECT effect FROM effects WHERE tenant = $1 AND task = $2 ORDER BY number`, ownerOfRows(ctx), name)
	if err != nil {
		return Progress{}, err
	}
	defer rows.Close()
	p := Progress{Run: run.Status, Effects: []string{}}
	for rows.Next() {
		var effect string
		if err := rows.Scan(&effect); err != nil {
			return Progress{}, err
		}
		p.Effects = append(p.Effects, effect)
	}
	return p, rows.Err()
}

// ownerOfRows returns the value of the column tenant, which is empty unless the program declares its tenants.
func ownerOfRows(ctx context.Context) string {
	if !hasTenants() {
		return ""
	}
	name, _ := tenant.Of(ctx) // without a tenant, holon refuses the statement
	return name
}

// record stores an effect with its context values. Work that runs twice leaves two rows.
func (s *service) record(ctx context.Context, t Task) error {
	tenantName, errTenant := tenant.Of(ctx)
	localeName, errLocale := locale.Of(ctx)
	if err := errors.Join(errTenant, errLocale); err != nil {
		return err
	}
	_, err := s.db.ExecContext(ctx, `INSERT INTO effects (tenant, task, number, effect)
		VALUES ($1, $2, (SELECT count(*) FROM effects WHERE tenant = $1 AND task = $2), $3)`,
		ownerOfRows(ctx), t.Name, fmt.Sprintf("%s for %s in %s", t.Text, tenantName, localeName))
	return err
}

// step returns work that records an effect.
func (s *service) step(name, text string) steps.Func {
	return func(ctx context.Context, _ contract.Once) error { return s.record(ctx, Task{name, text}) }
}

// failingStep is like step, but returns err if the program stalls.
func (s *service) failingStep(name, text string, err error) steps.Func {
	if s.stalls {
		return func(context.Context, contract.Once) error { return err }
	}
	return s.step(name, text)
}

// hangingStep returns work with two effects, which hangs between them if the program stalls. A later release repeats the first effect
// unless it derives the same idempotency key and finds the stored reply.
func (s *service) hangingStep(name, text string) steps.Func {
	return func(ctx context.Context, once contract.Once) error {
		if _, _, err := idempotency.Do(ctx, s.replies, "task."+text, once, func(ctx context.Context) (string, error) {
			return text, s.record(ctx, Task{name, "begin " + text})
		}); err != nil {
			return err
		}
		if s.stalls {
			<-ctx.Done()
			return ctx.Err()
		}
		return s.record(ctx, Task{name, "end " + text})
	}
}

// payingStep returns work that calls the bank, and then fails if the program stalls. A later release gets a new receipt unless the bank
// recognizes the repeat.
func (s *service) payingStep(name string) steps.Func {
	return func(ctx context.Context, once contract.Once) error {
		receipt, err := s.bank.Pay(ctx, Payment{Cents: 1250, Once: once})
		if err != nil {
			return err
		}
		if err := s.record(ctx, Task{name, receipt}); err != nil {
			return err
		}
		if s.stalls {
			return events.RetryAfter(errStalled, Pause)
		}
		return nil
	}
}

func (s *service) runJob(ctx context.Context, t Task) error {
	work := s.step(t.Name, t.Text)
	switch t {
	case Task{"claimed", "first"}:
		work = s.hangingStep(t.Name, t.Text)
	case Task{"postponed", "first"}:
		work = s.failingStep(t.Name, t.Text, events.RetryAfter(errStalled, Pause))
	case Task{"paying-job", "first"}:
		work = s.payingStep(t.Name)
	}
	return work(ctx, contract.Once{Key: t.Name}.For(t.Text))
}

// asStep turns work that a job can do too into a step.
func asStep(work steps.Func) func(context.Context, contract.Once, Task) error {
	return func(ctx context.Context, once contract.Once, _ Task) error { return work(ctx, once) }
}

// fulfil reserves an item and ships it. The task's name selects what happens in between. In the kept data of 0.5 and 0.6, these steps were
// taken without arguments, by functions that holon no longer has.
func (s *service) fulfil(r *steps.Run, t Task) error {
	item, err := steps.Call(r, "reserve", func(ctx context.Context, _ contract.Once, t Task) (string, error) {
		return "book", s.record(ctx, Task{t.Name, "reserve"})
	}, t, steps.Undo(asStep(s.step(t.Name, "release"))))
	if err != nil {
		return err
	}
	switch t.Name {
	case "sleeping":
		r.Sleep(Pause)
	case "awaiting", "signalled", "overdue":
		var signal Task
		signal, err = steps.Await(r, wasApproved, 0)
		item = signal.Text + " " + item
	case "long", "long-overdue":
		item, err = s.packAndAwait(r, t.Name)
	case "paying-step":
		err = steps.Exec(r, "charge", asStep(s.payingStep(t.Name)), t, steps.Final())
	case "mid-step":
		err = steps.Exec(r, "charge", asStep(s.hangingStep(t.Name, "charge")), t,
			steps.Undo(asStep(s.step(t.Name, "refund"))))
	case "retrying":
		err = steps.Exec(r, "charge", asStep(s.failingStep(t.Name, "charge", events.RetryAfter(errStalled, Pause))), t,
			steps.Undo(asStep(s.step(t.Name, "refund"))))
	case "parked":
		err = steps.Exec(r, "charge", asStep(s.failingStep(t.Name, "charge", events.Permanent(errStalled))), t, steps.Final())
	case "undoing":
		err = steps.Exec(r, "charge", asStep(s.failingStep(t.Name, "charge", status.New(status.Conflict, "declined", "the bank has declined"))), t,
			steps.Undo(asStep(s.hangingStep(t.Name, "refund"))))
	}
	if err != nil {
		return err
	}
	return steps.Exec(r, "ship", asStep(s.step(t.Name, "ship "+item)), t, steps.Final())
}

// packAndAwait packs the parcels, sleeps, and takes a signal. It returns the signal's text and the sum of the steps' results.
func (s *service) packAndAwait(r *steps.Run, name string) (item string, err error) {
	pack := func(ctx context.Context, _ contract.Once, parcel int) (grams int, err error) {
		return 100 * parcel, s.record(ctx, Task{name, fmt.Sprint("pack ", parcel)})
	}
	unpack := func(ctx context.Context, _ contract.Once, parcel int) error {
		return s.record(ctx, Task{name, fmt.Sprint("unpack ", parcel)})
	}
	total := 0
	for parcel := range Parcels {
		grams, err := steps.Call(r, fmt.Sprint("pack ", parcel), pack, parcel, steps.Undo(unpack))
		if err != nil {
			return "", err
		}
		total += grams
	}
	r.Sleep(Pause)
	signal, err := steps.Await(r, wasApproved, 0)
	return fmt.Sprintf("%s %d g", signal.Text, total), err
}
