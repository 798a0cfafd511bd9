package budgetfx

import (
	"context"
	"database/sql"
	"errors"

	"holon/modules/storage"
	"holon/transport/status"

	"grants/modules/budget"
)

// service implements the contract's methods.
type service struct{ db *sql.DB }

func newService(db *sql.DB) *service { return &service{db} }

func (s *service) AddFund(ctx context.Context, r budget.AddFundRequest) (budget.Fund, error) {
	fund := budget.Fund{Name: r.Name, Cents: r.Cents, AvailableCents: r.Cents}
	err := s.db.QueryRowContext(ctx, `INSERT INTO funds (name, cents) VALUES ($1, $2) RETURNING id`,
		r.Name, r.Cents).Scan(&fund.ID)
	if storage.UniqueKey(err) == "funds(org, name)" {
		return fund, status.New(status.Conflict, "name_taken", "a fund is already called %q", r.Name)
	}
	return fund, err
}

func (s *service) ListFunds(ctx context.Context, _ struct{}) (budget.FundList, error) {
	funds, err := storage.Select(ctx, s.db, func(f *budget.Fund) []any { return []any{&f.ID, &f.Name, &f.Cents, &f.AvailableCents} },
		`SELECT id, name, cents, available_cents FROM fund_balances ORDER BY id`)
	return budget.FundList{Items: funds}, err
}

func (s *service) ListPayouts(ctx context.Context, r budget.FundRequest) (list budget.PayoutList, err error) {
	if _, err := s.availableCents(ctx, r.ID); err != nil { // the fund must exist
		return list, err
	}
	list.Items, err = storage.Select(ctx, s.db, func(p *budget.Payout) []any { return []any{&p.ApplicationID, &p.Cents, &p.PaidAt} },
		`SELECT application_id, cents, paid_at FROM awards WHERE fund_id = $1 AND state = 'paid' ORDER BY paid_at`, r.ID)
	return list, err
}

// Reserve needs no lock. Transactions are serializable, so two reservations cannot both take the last money of a fund.
func (s *service) Reserve(ctx context.Context, r budget.Award) (struct{}, error) {
	return struct{}{}, storage.Transact(ctx, s.db, func(ctx context.Context) error {
		released := status.New(status.Conflict, "award_released", "the award of application %d was released", r.ApplicationID)
		err := storage.ExecOne(ctx, s.db, released, `INSERT INTO awards (application_id, fund_id, cents, state)
			VALUES ($1, $2, $3, 'reserved')
			ON CONFLICT (org, application_id) DO UPDATE SET state = awards.state WHERE awards.state <> 'released'`,
			r.ApplicationID, r.FundID, r.Cents)
		if err != nil {
			return err
		}
		available, err := s.availableCents(ctx, r.FundID)
		if err == nil && available < 0 {
			return status.New(status.Conflict, "fund_exhausted", "fund %d lacks %d cents", r.FundID, -available)
		}
		return err
	})
}

// Release leaves a row even if nothing is reserved, so that a Reserve that is still on its way is refused.
func (s *service) Release(ctx context.Context, r budget.Award) (struct{}, error) {
	_, err := s.db.ExecContext(ctx, `INSERT INTO awards (application_id, fund_id, cents, state) VALUES ($1, $2, $3, 'released')
		ON CONFLICT (org, application_id) DO UPDATE SET state = 'released' WHERE awards.state = 'reserved'`,
		r.ApplicationID, r.FundID, r.Cents)
	return struct{}{}, err
}

func (s *service) Pay(ctx context.Context, r budget.Award) (struct{}, error) {
	return struct{}{}, storage.Transact(ctx, s.db, func(ctx context.Context) error {
		notReserved := status.New(status.Conflict, "not_reserved", "no money is reserved for application %d", r.ApplicationID)
		return storage.ExecOne(ctx, s.db, notReserved, `UPDATE awards SET state = 'paid', paid_at = coalesce(paid_at, now())
			WHERE application_id = $1 AND state <> 'released'`, r.ApplicationID)
	})
}

func (s *service) availableCents(ctx context.Context, fundID int64) (cents int64, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT available_cents FROM fund_balances WHERE id = $1`, fundID).Scan(&cents)
	if errors.Is(err, sql.ErrNoRows) {
		return 0, status.New(status.NotFound, "fund_not_found", "there is no fund %d", fundID)
	}
	return cents, err
}
