// Package loan is a module that lends books, with an event, a handler, a job, a timer and a schedule. docs/events.md quotes its code.
package loan

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"time"

	"holon/modules"
	"holon/modules/mail"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/transport/contract"
	"holon/transport/events"
)

//go:embed migrations
var migrations embed.FS

// Loan is the payload of the module's events. It leaves out the borrower's address, because holon keeps events for days.
type Loan struct {
	ID   string `json:"id"`
	Book string `json:"book"`
}

func loanID(l Loan) string { return l.ID }

var (
	// WasMade gets an event for each new loan.
	WasMade = contract.Topic[Loan]{Name: "loan.made", Schema: 1, Key: loanID}
	// IsOverdue gets an event for each book that is not back in time.
	IsOverdue = contract.Topic[Loan]{Name: "loan.overdue", Schema: 1, Key: loanID}
	// Contract lists the module's topics.
	Contract = contract.Contract{Module: "loan", Major: 1, Topics: []contract.AnyTopic{WasMade, IsOverdue}}
)

// Module returns the loan module, for a program's list of modules.
func Module() modules.Module {
	return modules.New(Contract, newService, modules.Database(migrations),
		modules.On(WasMade, (*service).countLoan),
		modules.Job(IsOverdue, (*service).remind),
		modules.Schedules(schedules))
}

type service struct {
	db     *sql.DB
	outbox *events.Outbox
	sender mail.Sender
}

func newService(db *sql.DB, outbox *events.Outbox, sender mail.Sender) *service {
	return &service{db, outbox, sender}
}

// Lend stores a loan of 14 days.
func (s *service) Lend(ctx context.Context, l Loan, email string) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		_, err := s.db.ExecContext(ctx, `INSERT INTO loans (id, book, email) VALUES ($1, $2, $3)`, l.ID, l.Book, email)
		if err != nil {
			return err
		}
		if err := s.startTimer(ctx, l); err != nil {
			return err
		}
		return s.outbox.Publish(ctx, WasMade.Fact(l))
	})
}

// Return ends a loan.
func (s *service) Return(ctx context.Context, id string) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		_, err := s.db.ExecContext(ctx, `UPDATE loans SET returned_at = $1 WHERE id = $2`, time.Now(), id)
		if err != nil {
			return err
		}
		return s.stopTimer(ctx, id)
	})
}

func (s *service) startTimer(ctx context.Context, l Loan) error {
	return s.outbox.PublishAt(ctx, time.Now().AddDate(0, 0, 14), IsOverdue.Fact(l))
}

func (s *service) stopTimer(ctx context.Context, id string) error {
	_, err := s.outbox.Cancel(ctx, IsOverdue, id)
	return err
}

func (s *service) countLoan(ctx context.Context, l Loan) error {
	_, err := s.db.ExecContext(ctx, `INSERT INTO totals (book, loans) VALUES ($1, 1)
		ON CONFLICT (book) DO UPDATE SET loans = totals.loans + 1`, l.Book)
	return err
}

func (s *service) remind(ctx context.Context, l Loan) error {
	var email string
	err := s.db.QueryRowContext(ctx, `SELECT email FROM loans WHERE id = $1 AND returned_at IS NULL`, l.ID).Scan(&email)
	if errors.Is(err, sql.ErrNoRows) {
		return nil // the book is back
	}
	if err != nil {
		return err
	}
	return s.sender.Send(ctx, mail.Message{To: []string{email}, Subject: "Overdue", Text: "Please return " + l.Book, ID: "overdue-" + l.ID})
}

func schedules(s *service) []schedule.Schedule {
	return []schedule.Schedule{{Name: "loan.purge", Cron: "30 2 * * *", Run: s.purge}}
}

func (s *service) purge(ctx context.Context) error {
	_, err := s.db.ExecContext(ctx, `DELETE FROM loans WHERE returned_at < $1`, time.Now().AddDate(-1, 0, 0))
	return err
}
