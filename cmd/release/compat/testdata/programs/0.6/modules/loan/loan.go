// Package loan is the module that docs/events.md and docs/mail.md show. Its tests call its Service directly.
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
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
	"shop/modules/stock"
)

//go:embed migrations
var migrations embed.FS

// Locale travels from Lend to the job that sends the reminder.
var Locale = contract.ContextValue[string]{Name: "locale", MayDiffer: true}

type Loan struct {
	ID   string `json:"id"`
	Book string `json:"book"`
}

func loanID(l Loan) string { return l.ID }

var (
	WasMade     = contract.Topic[Loan]{Name: "loan.made", Schema: 1, Key: loanID}
	IsOverdue   = contract.Topic[Loan]{Name: "loan.overdue", Schema: 1, Key: loanID}
	WasReturned = contract.Topic[Loan]{Name: "loan.returned", Schema: 1, Key: loanID}
	Contract    = contract.Contract{Module: "loan", Major: 1, Topics: []contract.AnyTopic{WasMade, IsOverdue, WasReturned}}
)

func Module() modules.Module {
	return modules.New(Contract, newService, modules.Database(migrations), modules.NeedsValues(Locale),
		modules.On(WasMade, (*Service).countLoan),
		modules.Job(IsOverdue, (*Service).remind),
		modules.Subscribe(contract.Subscriber{Name: "loan.reservations", Timeout: time.Minute, Concurrency: 4},
			modules.Job(WasMade, (*Service).reserve), modules.OnParked(WasMade, (*Service).noteProblem)),
		modules.Inbound(WasReturned), modules.On(WasReturned, (*Service).takeBack),
		modules.Schedules(schedules))
}

type Service struct {
	db     *sql.DB
	outbox *events.Outbox
	sender mail.Sender
	users  user.Service
	stock  stock.Service
}

func newService(db *sql.DB, outbox *events.Outbox, sender mail.Sender, users user.Service, stock stock.Service) *Service {
	return &Service{db, outbox, sender, users, stock}
}

func (s *Service) Lend(ctx context.Context, l Loan, reader string) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		if _, err := s.db.ExecContext(ctx, `INSERT INTO loans (id, book, reader) VALUES ($1, $2, $3)`, l.ID, l.Book, reader); err != nil {
			return err
		}
		if err := s.outbox.PublishAt(ctx, time.Now().AddDate(0, 0, 14), IsOverdue.Fact(l)); err != nil {
			return err
		}
		return s.outbox.Publish(ctx, WasMade.Fact(l))
	})
}

// Total returns how often a book was lent.
func (s *Service) Total(ctx context.Context, book string) (n int, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT loans FROM totals WHERE book = $1`, book).Scan(&n)
	return n, err
}

// Problems returns the problem of each stored loan, which is empty unless its reservation is parked.
func (s *Service) Problems(ctx context.Context) ([]string, error) {
	return storage.Select(ctx, s.db, func(p *string) []any { return []any{p} }, `SELECT problem FROM loans ORDER BY id`)
}

func (s *Service) countLoan(ctx context.Context, l Loan) error {
	_, err := s.db.ExecContext(ctx, `INSERT INTO totals (book, loans) VALUES ($1, 1)
		ON CONFLICT (book) DO UPDATE SET loans = totals.loans + 1`, l.Book)
	return err
}

// reserve fails after its call for some books, so that its retry repeats the call.
func (s *Service) reserve(ctx context.Context, l Loan) error {
	if _, err := s.stock.Reserve(ctx, stock.ReserveRequest{SKU: l.Book, Once: contract.Once{Key: l.ID}}); err != nil {
		return err
	}
	switch {
	case l.Book == "lost":
		return events.Permanent(errors.New("the book is lost"))
	case l.Book == "busy":
		return events.RetryAfter(errors.New("the shelf is busy"), 24*time.Hour)
	case l.Book == "dusty" && events.AttemptOf(ctx).Number == 1:
		return errors.New("the book is dusty")
	}
	return nil
}

func (s *Service) noteProblem(ctx context.Context, l Loan) error {
	_, err := s.db.ExecContext(ctx, `UPDATE loans SET problem = $1 WHERE id = $2`, events.AttemptOf(ctx).Failure, l.ID)
	return err
}

func (s *Service) takeBack(ctx context.Context, l Loan) error {
	if _, err := s.outbox.Cancel(ctx, IsOverdue, l.ID); err != nil {
		return err
	}
	_, err := s.db.ExecContext(ctx, `UPDATE loans SET returned_at = $1 WHERE id = $2`, time.Now(), l.ID)
	return err
}

func (s *Service) remind(ctx context.Context, l Loan) error {
	var id string
	if err := s.db.QueryRowContext(ctx, `SELECT reader FROM loans WHERE id = $1`, l.ID).Scan(&id); err != nil {
		return err
	}
	reader, err := s.users.Get(ctx, user.GetRequest{ID: id})
	if status.CodeOf(err) == status.NotFound {
		return nil
	}
	if err != nil {
		return err
	}
	locale, err := Locale.Of(ctx)
	if err != nil {
		return err
	}
	err = s.sender.Send(ctx, mail.Message{
		To:          []string{mail.Address(reader.Name, reader.Email)},
		Subject:     "Overdue (" + locale + ")",
		Text:        "Please return " + l.Book,
		HTML:        "<p>Please return your book.</p>",
		Attachments: []mail.Attachment{{Name: l.ID + ".pdf", ContentType: "application/pdf", Data: []byte("%PDF-")}},
		ID:          "overdue-" + l.ID,
	})
	if errors.Is(err, mail.ErrUndeliverable) {
		return nil
	}
	return err
}

func schedules(s *Service) []schedule.Schedule {
	return []schedule.Schedule{{Name: "loan.purge", Cron: "30 2 * * *", Run: s.purge}}
}

func (s *Service) purge(ctx context.Context) error {
	_, err := s.db.ExecContext(ctx, `DELETE FROM loans WHERE returned_at IS NOT NULL`)
	return err
}
