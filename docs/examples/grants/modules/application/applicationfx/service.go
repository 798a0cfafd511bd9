package applicationfx

import (
	"context"
	"slices"
	"time"

	"holon/modules/org"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"

	"grants/modules/application"
	"grants/modules/budget"
)

// service implements the contract's methods. It calls other modules first, and then changes its own data in one transaction.
type service struct {
	store    *store
	outbox   *events.Outbox
	replies  *idempotency.Store
	runs     *steps.Store
	users    user.Service
	orgs     org.Service
	funds    budget.Service
	settings *Settings
}

func newService(st *store, outbox *events.Outbox, replies *idempotency.Store, runs *steps.Store,
	users user.Service, orgs org.Service, funds budget.Service, settings *Settings) *service {
	return &service{st, outbox, replies, runs, users, orgs, funds, settings}
}

func (s *service) GetFoundation(ctx context.Context, _ struct{}) (application.Foundation, error) {
	foundation, err := s.orgs.Get(ctx, struct{}{})
	return application.Foundation{Name: foundation.Name}, err
}

func (s *service) Create(ctx context.Context, r application.CreateRequest) (a application.Application, err error) {
	me, err := s.users.Get(ctx, user.GetRequest{ID: contract.PrincipalOf(ctx).Subject})
	if err != nil {
		return a, err
	}
	if err := s.requireFund(ctx, r.FundID); err != nil {
		return a, err
	}
	a, _, err = idempotency.Do(ctx, s.replies, "application.create", r.Once, func(ctx context.Context) (application.Application, error) {
		draft, err := s.store.insert(ctx, application.Application{Proposal: r.Proposal, Owner: me.ID, Applicant: me.Name})
		if err != nil {
			return draft, err
		}
		return draft, s.remindLater(ctx, draft)
	})
	return a, err
}

func (s *service) Edit(ctx context.Context, r application.EditRequest) (application.Application, error) {
	if err := s.requireFund(ctx, r.FundID); err != nil {
		return application.Application{}, err
	}
	return s.change(ctx, r.ID, application.Draft, func(ctx context.Context, a *application.Application) error {
		a.Proposal = r.Proposal
		return s.remindLater(ctx, *a)
	})
}

func (s *service) Submit(ctx context.Context, r application.ID) (application.Application, error) {
	return s.change(ctx, r.ID, application.Draft, func(ctx context.Context, a *application.Application) error {
		a.Status = application.Submitted
		a.SubmittedAt = new(time.Now())
		if _, err := s.outbox.Cancel(ctx, application.DraftIsIdle, eventOf(*a).Key()); err != nil {
			return err
		}
		_, err := awardFlow.Start(ctx, s.runs, submission{ID: a.ID, Reviews: s.settings.Reviews})
		return err
	})
}

func (s *service) Get(ctx context.Context, r application.ID) (application.Application, error) {
	a, err := s.store.get(ctx, r.ID)
	if err != nil {
		return a, err
	}
	return a, requireVisible(ctx, a)
}

func (s *service) List(ctx context.Context, r application.ListRequest) (contract.Page[application.Application], error) {
	return s.store.list(ctx, r)
}

func (s *service) AddReview(ctx context.Context, r application.ReviewRequest) (review application.Review, err error) {
	me, err := s.users.Get(ctx, user.GetRequest{ID: contract.PrincipalOf(ctx).Subject})
	if err != nil {
		return review, err
	}
	err = s.store.transact(ctx, func(ctx context.Context) error {
		a, err := s.getToJudge(ctx, r.ID)
		if err != nil {
			return err
		}
		if err := a.Require(application.Submitted); err != nil {
			return err
		}
		if review, err = s.store.insertReview(ctx, me, r); err != nil {
			return err
		}
		return s.outbox.Publish(ctx, application.WasReviewed.Fact(eventOf(a)))
	})
	return review, err
}

func (s *service) ListReviews(ctx context.Context, r application.ID) (list application.ReviewList, err error) {
	if _, err := s.getToJudge(ctx, r.ID); err != nil {
		return list, err
	}
	list.Items, err = s.store.listReviews(ctx, r.ID)
	return list, err
}

func (s *service) Decide(ctx context.Context, r application.DecideRequest) (application.Application, error) {
	return s.change(ctx, r.ID, application.Reviewed, func(ctx context.Context, a *application.Application) error {
		if err := requireImpartial(ctx, *a); err != nil {
			return err
		}
		switch {
		case r.GrantedCents > a.Cents:
			return status.New(status.Invalid, "", "the applicant has asked for only %s", euros(a.Cents)).WithField("granted_cents", "is too high")
		case r.GrantedCents > 0:
			a.Status = application.Approved
			a.GrantedCents = &r.GrantedCents
		default:
			a.Status = application.Rejected
		}
		return s.outbox.Publish(ctx, application.WasDecided.Fact(eventOf(*a)))
	})
}

// change applies fn in a transaction, if the user may see the application and it has the given status.
func (s *service) change(ctx context.Context, id int64, from application.Status, fn func(context.Context, *application.Application) error,
) (a application.Application, err error) {
	err = s.store.transact(ctx, func(ctx context.Context) (err error) {
		if a, err = s.Get(ctx, application.ID{ID: id}); err != nil {
			return err
		}
		if err := a.Require(from); err != nil {
			return err
		}
		if err := fn(ctx, &a); err != nil {
			return err
		}
		a, err = s.store.update(ctx, a)
		return err
	})
	return a, err
}

func (s *service) getToJudge(ctx context.Context, id int64) (application.Application, error) {
	a, err := s.Get(ctx, application.ID{ID: id})
	if err != nil {
		return a, err
	}
	return a, requireImpartial(ctx, a)
}

// remindLater sets the draft's timer, or moves it if it is set.
func (s *service) remindLater(ctx context.Context, draft application.Application) error {
	return s.outbox.PublishAt(ctx, time.Now().Add(s.settings.RemindAfter), application.DraftIsIdle.Fact(eventOf(draft)))
}

func (s *service) requireFund(ctx context.Context, id int64) error {
	funds, err := s.funds.ListFunds(ctx, struct{}{})
	if err == nil && !slices.ContainsFunc(funds.Items, func(f budget.Fund) bool { return f.ID == id }) {
		return status.New(status.Invalid, "unknown_fund", "there is no fund %d", id).WithField("fund_id", "is unknown")
	}
	return err
}
