// Package checkout takes each tenant's orders through a flow.
package checkout

import (
	"context"
	"database/sql"
	"embed"
	"errors"
	"time"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

//go:embed migrations
var migrations embed.FS

// Order is the input of the flow, and the payload of the events.
type Order struct {
	ID    string `json:"id"`
	Email string `json:"email"`
}

func orderID(o Order) string { return o.ID }

var (
	Tenant = contract.ContextValue[string]{Name: "tenant"}
	Buy    = steps.Flow[Order]{Name: "checkout.buy", Key: orderID, Deadline: 24 * time.Hour}

	WasPaid     = contract.Topic[Order]{Name: "checkout.paid", Schema: 1, Key: orderID}
	ReviewIsDue = contract.Topic[Order]{Name: "checkout.review_due", Schema: 1, Key: orderID}

	ErrDuplicate = status.New(status.Conflict, "duplicate_order", "the order exists")
)

// Module declares the module.
func Module() modules.Module {
	return modules.New(contract.Contract{Module: "checkout", Major: 1, Topics: []contract.AnyTopic{WasPaid, ReviewIsDue}},
		newService, modules.Database(migrations), modules.Flow(Buy, (*Service).buy, modules.Signal(WasPaid, orderID)),
		modules.Job(ReviewIsDue, (*Service).askForReview), modules.OnParked(ReviewIsDue, (*Service).giveUp))
}

// Service implements the module.
type Service struct {
	db      *sql.DB
	outbox  *events.Outbox
	replies *idempotency.Store
	Runs    *steps.Store
}

func newService(db *sql.DB, outbox *events.Outbox, replies *idempotency.Store, runs *steps.Store) *Service {
	return &Service{db, outbox, replies, runs}
}

// Place stores an order, and starts its run.
func (s *Service) Place(ctx context.Context, once contract.Once, o Order) (replayed bool, err error) {
	tenant, err := Tenant.Of(ctx)
	if err != nil {
		return false, err
	}
	_, replayed, err = idempotency.Do(ctx, s.replies, "checkout.place", once.For(o.ID), func(ctx context.Context) (bool, error) {
		if err := storage.ExecOne(ctx, s.db, ErrDuplicate, `INSERT INTO orders VALUES ($1, $2, 'placed') ON CONFLICT DO NOTHING`, tenant, o.ID); err != nil {
			return false, err
		}
		return Buy.Start(ctx, s.Runs, o)
	})
	return replayed, err
}

// Pay sends the signal for which the order's run waits.
func (s *Service) Pay(ctx context.Context, o Order) error {
	return storage.TransactAt(ctx, s.db, sql.LevelSerializable, func(ctx context.Context) error { return s.outbox.Publish(ctx, WasPaid.Fact(o)) })
}

// State returns the state of an order of the tenant.
func (s *Service) State(ctx context.Context, o Order) (state string, err error) {
	tenant, err := Tenant.Of(ctx)
	if err == nil {
		err = s.db.QueryRowContext(ctx, `SELECT state FROM orders WHERE tenant = $1 AND id = $2`, tenant, o.ID).Scan(&state)
	}
	return state, err
}

func (s *Service) setState(ctx context.Context, o Order, state string) error {
	tenant, err := Tenant.Of(ctx)
	if err == nil {
		_, err = storage.OneRow(s.db, nil).ExecContext(ctx, `UPDATE orders SET state = $1 WHERE tenant = $2 AND id = $3`, state, tenant, o.ID)
	}
	return err
}

func (s *Service) buy(r *steps.Run, o Order) error {
	r.Undo("place", func(ctx context.Context, _ contract.Once) error { return s.setState(ctx, o, "cancelled") })
	depot, err := steps.Do(r, "reserve", func(ctx context.Context, _ contract.Once) (string, error) {
		return "north", s.setState(ctx, o, "reserved")
	}, steps.NothingToUndo)
	if err != nil {
		return err
	}
	if _, err := steps.Await(r, WasPaid, time.Hour); errors.Is(err, steps.ErrTimeout) {
		return status.New(status.Conflict, "unpaid", "order %s was not paid in time", o.ID)
	} else if err != nil {
		return err
	}
	r.Sleep(time.Hour)
	return r.Do("ship", func(ctx context.Context, _ contract.Once) error {
		return storage.Transact(ctx, s.db, func(ctx context.Context) error {
			if err := s.setState(ctx, o, "shipped from "+depot); err != nil {
				return err
			}
			return s.outbox.PublishAt(ctx, time.Now().Add(24*time.Hour), ReviewIsDue.Fact(o))
		})
	}, nil)
}

func (s *Service) askForReview(ctx context.Context, o Order) error {
	if o.Email == "" {
		return events.Permanent(errors.New("no address"))
	}
	return s.setState(ctx, o, "asked for a review")
}

func (s *Service) giveUp(ctx context.Context, o Order) error {
	return s.setState(ctx, o, "not asked: "+events.AttemptOf(ctx).Failure)
}
