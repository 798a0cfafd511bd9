// Package expense is a module with one flow, which pays an expense once a manager has approved it. docs/flows.md quotes its code.
package expense

import (
	"context"
	"database/sql"
	"time"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// Expense is the flow's input.
type Expense struct {
	ID    string `json:"id"`
	Cents int64  `json:"cents"`
}

// Reimburse pays an expense that is approved in time, and releases the money of any other.
var Reimburse = steps.Flow[Expense]{Name: "expense.reimburse", Key: func(e Expense) string { return e.ID }}

func (s *service) reimburse(r *steps.Run, e Expense) error {
	if err := steps.Exec(r, "reserve", s.reserve, e, steps.Undo(s.release)); err != nil {
		return err
	}
	if err := awaitApproval(r); err != nil {
		return err
	}
	return steps.Exec(r, "pay", s.pay, e, steps.Final())
}

func (s *service) pay(ctx context.Context, once contract.Once, e Expense) error {
	return s.bank.Post(ctx, once.Key, "pay", e)
}

func (s *service) reserve(ctx context.Context, once contract.Once, e Expense) error {
	return s.bank.Post(ctx, once.Key, "reserve", e)
}

func (s *service) release(ctx context.Context, once contract.Once, e Expense) error {
	return s.bank.Post(ctx, once.Key, "release", e)
}

// Module returns the expense module, for a program's list of modules.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "expense", Major: 1, Topics: []contract.AnyTopic{WasDecided}},
		newService, newBank, modules.Database(nil),
		modules.Flow(Reimburse, (*service).reimburse, modules.Signal(WasDecided, WasDecided.Key)))
}

type service struct {
	db     *sql.DB
	runs   *steps.Store
	outbox *events.Outbox
	bank   *bank
}

func newService(db *sql.DB, runs *steps.Store, outbox *events.Outbox, b *bank) *service {
	return &service{db, runs, outbox, b}
}

// Submit starts the reimbursement of an expense.
func (s *service) Submit(ctx context.Context, e Expense) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		_, err := Reimburse.Start(ctx, s.runs, e)
		return err
	})
}

// Decision is a manager's answer about an expense.
type Decision struct {
	Expense    string `json:"expense"`
	IsApproved bool   `json:"is_approved"`
}

// WasDecided takes a decision to the run of its expense.
var WasDecided = contract.Topic[Decision]{Name: "expense.decided", Schema: 1, Key: func(d Decision) string { return d.Expense }}

// Decide publishes a decision. Its caller checks that the user is a manager.
func (s *service) Decide(ctx context.Context, d Decision) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error { return s.outbox.Publish(ctx, WasDecided.Fact(d)) })
}

func awaitApproval(r *steps.Run) error {
	decision, err := steps.Await(r, WasDecided, 14*24*time.Hour)
	if err == nil && !decision.IsApproved {
		return status.New(status.Conflict, "rejected", "the expense was rejected")
	}
	return err
}
