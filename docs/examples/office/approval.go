package office

import (
	"context"
	"errors"

	"holon/modules/storage/steps"
	"holon/transport/contract"
)

// Expense is the input of an approval.
type Expense struct {
	ID string `json:"id"`
}

// Answer is a manager's decision about an expense.
type Answer struct {
	Expense string `json:"expense"`
	By      string `json:"by"`
}

func expenseOf(a Answer) string { return a.Expense }

var (
	// Approve pays or refuses an expense. Version 2 also archives it.
	Approve = steps.Flow[Expense]{Name: "office.approve", Key: func(e Expense) string { return e.ID }, Version: 2}
	// WasApproved and WasRejected are the two answers.
	WasApproved = contract.Topic[Answer]{Name: "office.approved", Schema: 1, Key: expenseOf}
	WasRejected = contract.Topic[Answer]{Name: "office.rejected", Schema: 1, Key: expenseOf}
)

// approvals has the function and the steps of [Approve].
type approvals struct{ *Service }

func newApprovals(s *Service) *approvals { return &approvals{s} }

func (s *approvals) approve(r *steps.Run, e Expense) error {
	var answer Answer
	yes := steps.Event(WasApproved, &answer).Since(r.Now())
	no := steps.Event(WasRejected, &answer).Since(r.Now())
	if err := steps.Exec(r, "ask", s.ask, e); err != nil {
		return err
	}
	topic, err := steps.AwaitFirst(r, 2*day, yes, no)
	if errors.Is(err, steps.ErrTimeout) {
		_ = steps.Exec(r, "remind", s.remind, e)
		topic, err = steps.AwaitFirst(r, 0, yes, no)
	}
	switch topic {
	case WasApproved.Name:
		err = steps.Exec(r, "reimburse", s.reimburse, answer, steps.Final())
	case WasRejected.Name:
		err = steps.Exec(r, "refuse", s.refuse, answer)
	}
	if err != nil {
		return err
	}
	if r.Version() >= 2 {
		return steps.Exec(r, "archive", s.archive, e)
	}
	return nil
}

func (s *approvals) ask(ctx context.Context, once contract.Once, e Expense) error {
	return s.provider(ctx, once, e.ID+" ask")
}

func (s *approvals) remind(ctx context.Context, once contract.Once, e Expense) error {
	return s.provider(ctx, once, e.ID+" remind")
}

func (s *approvals) reimburse(ctx context.Context, once contract.Once, a Answer) error {
	return s.provider(ctx, once, a.Expense+" reimburse "+a.By)
}

func (s *approvals) refuse(ctx context.Context, once contract.Once, a Answer) error {
	return s.provider(ctx, once, a.Expense+" refuse "+a.By)
}

func (s *approvals) archive(ctx context.Context, once contract.Once, e Expense) error {
	return s.provider(ctx, once, e.ID+" archive")
}
