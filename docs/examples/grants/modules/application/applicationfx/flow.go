package applicationfx

import (
	"context"
	"strconv"

	"holon/modules/storage/steps"
	"holon/transport/contract"

	"grants/modules/application"
	"grants/modules/budget"
)

// submission is the flow's input. It records the setting for reviews, which may change while the run waits.
type submission struct {
	ID      int64 `json:"id"`
	Reviews int   `json:"reviews"`
}

var awardFlow = steps.Flow[submission]{Name: "application.award", Key: func(s submission) string { return strconv.FormatInt(s.ID, 10) }}

// awarder takes a submitted application through its reviews and the decision, to the award letter and the payout.
type awarder struct {
	store  *store
	mailer *mailer
	awards budget.Awards
}

func newAwarder(s *store, m *mailer, awards budget.Awards) *awarder { return &awarder{s, m, awards} }

func (w *awarder) run(r *steps.Run, s submission) error {
	r.Undo("submit", w.advance(s.ID, application.Cancelled, application.Submitted, application.Reviewed, application.Approved))
	for range s.Reviews {
		if _, err := steps.Await(r, application.WasReviewed, 0); err != nil {
			return err
		}
	}
	if err := r.Do("close reviews", w.advance(s.ID, application.Reviewed, application.Submitted), steps.NothingToUndo); err != nil {
		return err
	}
	decision, err := steps.Await(r, application.WasDecided, 0)
	if err != nil || decision.Status == application.Rejected {
		return err
	}
	a, err := steps.Do(r, "read decision", func(ctx context.Context, _ contract.Once) (application.Application, error) {
		return w.store.get(ctx, s.ID)
	}, steps.NothingToUndo)
	if err != nil {
		return err
	}

	award := budget.Award{ApplicationID: a.ID, FundID: a.FundID, Cents: *a.GrantedCents}
	if err := r.Do("reserve", budgetStep(w.awards.Reserve, award), budgetStep(w.awards.Release, award)); err != nil {
		return err // the run is undone, which cancels the application
	}
	// The letter is a promise, so the steps from here on have no undo. An address that takes no mail still cancels the application.
	if err := r.Do("send letter", func(ctx context.Context, _ contract.Once) error { return w.mailer.sendAwardLetter(ctx, a) }, nil); err != nil {
		return err
	}
	if err := r.Do("pay", budgetStep(w.awards.Pay, award), nil); err != nil {
		return err
	}
	return r.Do("record payout", w.advance(a.ID, application.Paid, application.Approved), nil)
}

func (w *awarder) advance(id int64, to application.Status, from ...application.Status) steps.Func {
	return func(ctx context.Context, _ contract.Once) error { return w.store.advance(ctx, id, to, from...) }
}

// budgetStep needs no idempotency key, because the budget module keeps one award for each application.
func budgetStep(method func(context.Context, budget.Award) (struct{}, error), award budget.Award) steps.Func {
	return func(ctx context.Context, _ contract.Once) error {
		_, err := method(ctx, award)
		return err
	}
}
