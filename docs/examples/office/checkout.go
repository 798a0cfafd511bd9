package office

import (
	"context"
	"fmt"
	"time"

	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
)

// Order is the input of a checkout.
type Order struct {
	ID    string `json:"id"`
	Cents int    `json:"cents"`
}

// Buy ships an order that is paid in time, and undoes any other.
var Buy = steps.Flow[Order]{Name: "office.buy", Key: func(o Order) string { return o.ID }, Deadline: 15 * time.Minute}

// Checkouts has the function and the steps of [Buy].
type Checkouts struct{ *Service }

func newCheckouts(s *Service) *Checkouts { return &Checkouts{s} }

func (s *Checkouts) buy(r *steps.Run, o Order) (parcel string, err error) {
	if err := steps.Exec(r, "reserve", s.reserve, o, steps.Undo(s.release)); err != nil {
		return "", err
	}
	if err := steps.Exec(r, "pay", s.pay, o, steps.Undo(s.refund)); err != nil {
		return "", err
	}
	return steps.Call(r, "ship", s.ship, o, steps.Final())
}

func (s *Checkouts) pay(ctx context.Context, once contract.Once, o Order) error {
	return s.provider(ctx, once, fmt.Sprint(o.ID, " pay ", o.Cents))
}

func (s *Checkouts) refund(ctx context.Context, once contract.Once, o Order) error {
	return s.provider(ctx, once, o.ID+" refund")
}

func (s *Checkouts) reserve(ctx context.Context, once contract.Once, o Order) error {
	return s.provider(ctx, once, o.ID+" reserve")
}

func (s *Checkouts) release(ctx context.Context, once contract.Once, o Order) error {
	return s.provider(ctx, once, o.ID+" release")
}

func (s *Checkouts) ship(ctx context.Context, once contract.Once, o Order) (parcel string, err error) {
	return "parcel-" + o.ID, s.provider(ctx, once, o.ID+" ship")
}

// Place starts the checkout of an order, and waits for its parcel.
func (s *Checkouts) Place(ctx context.Context, o Order) (parcel string, err error) {
	err = storage.Transact(ctx, s.db, func(ctx context.Context) error {
		_, err := Buy.Start(ctx, s.Runs, o)
		return err
	})
	if err != nil {
		return "", err
	}
	err = Buy.Wait(ctx, s.Runs, o.ID, &parcel)
	return parcel, err
}
