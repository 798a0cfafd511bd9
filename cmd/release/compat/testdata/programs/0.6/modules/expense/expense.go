// Package expense is the module that docs/flows.md shows. Its tests call its Service directly.
package expense

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

type Expense struct {
	ID    string `json:"id"`
	Cents int64  `json:"cents"`
}

type Decision struct {
	Expense    string `json:"expense"`
	IsApproved bool   `json:"is_approved"`
}

func expenseID(e Expense) string { return e.ID }

var (
	Reimburse  = steps.Flow[Expense]{Name: "expense.reimburse", Key: expenseID}
	Lease      = steps.Flow[Expense]{Name: "expense.lease", Key: expenseID, Version: 2, Deadline: 365 * 24 * time.Hour}
	WasDecided = contract.Topic[Decision]{Name: "expense.decided", Schema: 1, Key: func(d Decision) string { return d.Expense }}
)

func Module() modules.Module {
	return modules.New(contract.Contract{Module: "expense", Major: 1, Topics: []contract.AnyTopic{WasDecided}},
		newService, modules.Database(nil),
		modules.Flow(Reimburse, (*Service).reimburse, modules.Signal(WasDecided, WasDecided.Key)),
		modules.Flow(Lease, (*Service).lease))
}

type Service struct {
	db     *sql.DB
	runs   *steps.Store
	outbox *events.Outbox

	// These fields stand for a bank, which acts once for each idempotency key.
	mu      sync.Mutex
	keys    []string
	actions map[string][]string
}

func newService(db *sql.DB, runs *steps.Store, outbox *events.Outbox) *Service {
	return &Service{db: db, runs: runs, outbox: outbox, actions: make(map[string][]string)}
}

func (s *Service) Submit(ctx context.Context, flow steps.Flow[Expense], e Expense) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		_, err := flow.Start(ctx, s.runs, e)
		return err
	})
}

func (s *Service) Decide(ctx context.Context, d Decision) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error { return s.outbox.Publish(ctx, WasDecided.Fact(d)) })
}

func (s *Service) Withdraw(ctx context.Context, id string) error {
	return Reimburse.Cancel(ctx, s.runs, id)
}

func (s *Service) Status(ctx context.Context, flow steps.Flow[Expense], id string) (steps.Status, error) {
	state, err := flow.State(ctx, s.runs, id)
	return state.Status, err
}

// ActionsOf returns what the bank has done for an expense.
func (s *Service) ActionsOf(id string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.actions[id])
}

// post returns a step that asks the bank for an action.
func (s *Service) post(action string) func(context.Context, contract.Once, Expense) error {
	return func(_ context.Context, once contract.Once, e Expense) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !slices.Contains(s.keys, once.Key) {
			s.keys = append(s.keys, once.Key)
			s.actions[e.ID] = append(s.actions[e.ID], action)
		}
		return nil
	}
}

func (s *Service) reimburse(r *steps.Run, e Expense) error {
	if err := steps.Exec(r, "reserve", s.post("reserve"), e, steps.Undo(s.post("release"))); err != nil {
		return err
	}
	decision, err := steps.Await(r, WasDecided, 14*24*time.Hour)
	switch {
	case errors.Is(err, steps.ErrTimeout):
		return status.New(status.Conflict, "undecided", "nobody has decided")
	case err != nil:
		return err
	case !decision.IsApproved:
		return status.New(status.Conflict, "rejected", "the expense was rejected")
	}
	return steps.Exec(r, "pay", s.post("pay"), e, steps.Final())
}

// lease pays an expense in three monthly rates.
func (s *Service) lease(r *steps.Run, e Expense) error {
	r.Undo("apologize", func(ctx context.Context, once contract.Once) error { return s.post("apologize")(ctx, once, e) })
	rate, err := steps.Call(r, "quote", quote, e, steps.Retry(time.Minute), steps.Timeout(10*time.Second))
	if err != nil {
		return err
	}
	began := r.Now()
	for month := range 3 {
		r.Sleep(began.AddDate(0, month, 0).Sub(r.Now()))
		if err := steps.Exec(r, fmt.Sprint("rate ", month), s.post(fmt.Sprint("pay ", rate)), e); err != nil {
			return err
		}
	}
	if r.Version() >= 2 {
		return steps.Exec(r, "receipt", s.post("receipt"), e)
	}
	return nil
}

func quote(_ context.Context, _ contract.Once, e Expense) (rate int64, err error) {
	if e.Cents%3 != 0 {
		return 0, status.New(status.Invalid, "uneven", "%d cents make no three equal rates", e.Cents)
	}
	return e.Cents / 3, nil
}
