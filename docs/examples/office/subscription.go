package office

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/status"
)

// maxCharges limits the charges for one invoice.
const maxCharges = 4

// Customer is the input of a subscription.
type Customer struct {
	ID string `json:"id"`
}

func customerID(c Customer) string { return c.ID }

type invoice struct {
	Customer string `json:"customer"`
	Month    int    `json:"month"`
}

var (
	// Subscribe charges a customer every month for a year. Version 2 also mails receipts.
	Subscribe = steps.Flow[Customer]{Name: "office.subscribe", Key: customerID, Version: 2}
	// CardWasUpdated has an open invoice charged again at once.
	CardWasUpdated = contract.Topic[Customer]{Name: "office.card_updated", Schema: 1, Key: customerID}
	// ErrDeclined is the provider's refusal of a charge.
	ErrDeclined = status.New(status.Conflict, "declined", "the card was declined")
)

// subscriptions has the function and the steps of [Subscribe].
type subscriptions struct{ *Service }

func newSubscriptions(s *Service) *subscriptions { return &subscriptions{s} }

func (s *subscriptions) subscribe(r *steps.Run, c Customer) error {
	began := r.Now()
	for month := range 12 {
		r.Sleep(began.AddDate(0, month, 0).Sub(r.Now()))
		due := invoice{Customer: c.ID, Month: month + 1}
		err := s.collect(r, due)
		if errors.Is(err, ErrDeclined) {
			return steps.Exec(r, "suspend", s.suspend, c)
		}
		if err != nil {
			return err
		}
		if r.Version() >= 2 {
			_ = steps.Exec(r, fmt.Sprint("receipt ", due.Month), s.mailReceipt, due)
		}
	}
	return nil
}

// collect charges an invoice. After a refusal it asks for another card, and tries again within three days.
func (s *subscriptions) collect(r *steps.Run, due invoice) error {
	for try := 1; ; try++ {
		triedAt := r.Now()
		err := steps.Exec(r, fmt.Sprintf("charge %d/%d", due.Month, try), s.charge, due, steps.Final())
		if !errors.Is(err, ErrDeclined) || try == maxCharges {
			return err
		}
		// Neither a lost mail nor a timeout ends the subscription.
		_ = steps.Exec(r, fmt.Sprintf("dun %d/%d", due.Month, try), s.askForCard, due, steps.Retry(time.Second))
		_, _ = steps.AwaitFirst(r, 3*day, steps.Event(CardWasUpdated, nil).Since(triedAt))
	}
}

func (s *subscriptions) charge(ctx context.Context, once contract.Once, i invoice) error {
	return s.provider(ctx, once, fmt.Sprint(i.Customer, " charge ", i.Month))
}

func (s *subscriptions) askForCard(ctx context.Context, once contract.Once, i invoice) error {
	return s.provider(ctx, once, fmt.Sprint(i.Customer, " dun ", i.Month))
}

func (s *subscriptions) mailReceipt(ctx context.Context, once contract.Once, i invoice) error {
	return s.provider(ctx, once, fmt.Sprint(i.Customer, " receipt ", i.Month))
}

func (s *subscriptions) suspend(ctx context.Context, once contract.Once, c Customer) error {
	return s.provider(ctx, once, c.ID+" suspend")
}
