package main

import (
	"context"
	"database/sql"
	"time"

	"holon/cmd/systemtest/testdata/checkoutflow/payment"
	"holon/cmd/systemtest/testdata/checkoutflow/stock"
	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/status"
)

// Order is the input of a checkout.
type Order struct {
	ID    string `json:"id"`
	Items int    `json:"items"`
	Cents int    `json:"cents"`
}

// Buy ships an order that is paid in time, and undoes any other.
var Buy = steps.Flow[Order]{Name: "checkout.buy", Key: func(o Order) string { return o.ID }, Deadline: 15 * time.Minute}

func (s *service) buy(r *steps.Run, o Order) error {
	if err := steps.Exec(r, "reserve", func(ctx context.Context, once contract.Once, o Order) error {
		_, err := s.stock.Reserve(ctx, stock.Request{Once: once, Order: o.ID, Items: o.Items})
		return err
	}, o, steps.Undo(func(ctx context.Context, once contract.Once, o Order) error {
		_, err := s.stock.Release(ctx, stock.Request{Once: once, Order: o.ID})
		return err
	})); err != nil {
		return err
	}
	if err := steps.Exec(r, "charge", func(ctx context.Context, once contract.Once, o Order) error {
		_, err := s.payment.Charge(ctx, payment.Request{Once: once, Order: o.ID, Cents: o.Cents})
		return err
	}, o, steps.Undo(func(ctx context.Context, once contract.Once, o Order) error {
		_, err := s.payment.Refund(ctx, payment.Request{Once: once, Order: o.ID})
		return err
	})); err != nil {
		return err
	}
	if settled, err := steps.Await(r, payment.WasSettled, 0); err != nil {
		return err
	} else if !settled.Paid {
		return status.New(status.Conflict, "unpaid", "the bank has not paid for order %s", o.ID)
	}
	return steps.Exec(r, "ship", func(ctx context.Context, once contract.Once, o Order) error {
		_, err := s.stock.Ship(ctx, stock.Request{Once: once, Order: o.ID})
		return err
	}, o, steps.Final()) // shipping cannot be undone
}

// Module declares the checkout module.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "checkout", Major: 1}, newService, modules.Database(migrations),
		modules.Flow(Buy, (*service).buy, modules.Signal(payment.WasSettled, payment.WasSettled.Key)))
}

type service struct {
	db      *sql.DB
	runs    *steps.Store
	stock   stock.Client
	payment payment.Client
}

func newService(db *sql.DB, runs *steps.Store, stock stock.Client, payment payment.Client) *service {
	return &service{db, runs, stock, payment}
}

// Place stores an order and starts its run, or does neither. A repeated order changes nothing.
func (s *service) Place(ctx context.Context, o Order) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		started, err := Buy.Start(ctx, s.runs, o)
		if err != nil || !started {
			return err
		}
		_, err = s.db.ExecContext(ctx, `INSERT INTO orders (id, items, cents) VALUES ($1, $2, $3)`, o.ID, o.Items, o.Cents)
		return err
	})
}
