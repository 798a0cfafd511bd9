package applicationfx

import (
	"context"
	"strconv"

	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/status"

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
	cancelReason := "the foundation has stopped its processing"
	r.Undo("submit", func(ctx context.Context, _ contract.Once) error { return w.cancel(ctx, s.ID, cancelReason) })
	if err := steps.Exec(r, "check status", w.refuseIfCancelled, s.ID); err != nil {
		return err
	}
	for range s.Reviews {
		if _, err := steps.Await(r, application.WasReviewed, 0); err != nil {
			return err
		}
	}
	if err := steps.Exec(r, "close reviews", w.closeReviews, s.ID); err != nil {
		return err
	}
	decision, err := steps.Await(r, application.WasDecided, 0)
	if err != nil || decision.Status == application.Rejected {
		return err
	}
	a, err := steps.Call(r, "read decision", w.read, s.ID)
	if err != nil {
		return err
	}

	award := budget.Award{ApplicationID: a.ID, FundID: a.FundID, Cents: *a.GrantedCents}
	if err := steps.Exec(r, "reserve", budgetStep(w.awards.Reserve), award, steps.Undo(budgetStep(w.awards.Release))); err != nil {
		if status.From(err).Reason == "fund_exhausted" {
			cancelReason = "the fund lacks the money"
		}
		return err // the run is undone, which cancels the application
	}
	// The letter is a promise, so the steps from here on are final. An address that takes no mail parks the run.
	if err := steps.Exec(r, "send letter", w.sendLetter, a, steps.Final()); err != nil {
		return err
	}
	if err := steps.Exec(r, "pay", budgetStep(w.awards.Pay), award, steps.Final()); err != nil {
		return err
	}
	return steps.Exec(r, "record payout", w.recordPayout, a.ID, steps.Final())
}

// refuseIfCancelled ends a run that an operator has restarted. It would wait for reviews, which a cancelled application does not take.
func (w *awarder) refuseIfCancelled(ctx context.Context, _ contract.Once, id int64) error {
	a, err := w.store.get(ctx, id)
	if err == nil && a.Status == application.Cancelled {
		return status.New(status.Conflict, "application_cancelled",
			"application %d stays cancelled, because %s: its applicant can submit a new one", id, a.CancelReason)
	}
	return err
}

func (w *awarder) cancel(ctx context.Context, id int64, reason string) error {
	return w.store.advance(ctx, id, func(a *application.Application) {
		a.Status = application.Cancelled
		a.CancelReason = reason
	}, application.Submitted, application.Reviewed, application.Approved)
}

func (w *awarder) closeReviews(ctx context.Context, _ contract.Once, id int64) error {
	return w.store.advance(ctx, id, func(a *application.Application) { a.Status = application.Reviewed }, application.Submitted)
}

func (w *awarder) read(ctx context.Context, _ contract.Once, id int64) (application.Application, error) {
	return w.store.get(ctx, id)
}

func (w *awarder) sendLetter(ctx context.Context, _ contract.Once, a application.Application) error {
	return w.mailer.sendAwardLetter(ctx, a)
}

func (w *awarder) recordPayout(ctx context.Context, _ contract.Once, id int64) error {
	return w.store.advance(ctx, id, func(a *application.Application) { a.Status = application.Paid }, application.Approved)
}

// budgetStep needs no idempotency key, because the budget module keeps one award for each application.
func budgetStep(method func(context.Context, budget.Award) (struct{}, error)) func(context.Context, contract.Once, budget.Award) error {
	return func(ctx context.Context, _ contract.Once, award budget.Award) error {
		_, err := method(ctx, award)
		return err
	}
}
