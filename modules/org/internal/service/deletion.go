package service

import (
	"cmp"
	"context"
	"errors"
	"time"

	"holon/modules/org"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// erasureCheckInterval is the pause between two checks of an erasure that is not complete.
const erasureCheckInterval = 2 * time.Second

// Delete implements org.Service.
func (s *Service) Delete(ctx context.Context, _ struct{}) (org.Erasure, error) {
	id, err := org.Current.Of(ctx)
	if err != nil {
		return org.Erasure{}, err
	}
	person := contract.PrincipalOf(ctx).Subject
	// The record comes first, so that a crash cannot lose it. It has no effect without an erasure.
	err = s.transact(ctx, func(ctx context.Context) error {
		if _, err := s.requireOwner(ctx); err != nil {
			return err
		}
		return s.exec(ctx, `INSERT INTO deletions (person, org_id, requested_at) VALUES ($1, $2, $3)
			ON CONFLICT (person, org_id) DO UPDATE SET requested_at = excluded.requested_at`, person, id, now())
	})
	if err != nil {
		return org.Erasure{}, err
	}
	state, err := s.eraser.Erase(ctx)
	if status.CodeOf(err) == status.Conflict { // the erasure was refused; after other errors it may be under way
		err = errors.Join(err, s.exec(org.Current.None(ctx), `DELETE FROM deletions WHERE person = $1 AND org_id = $2`, person, id))
	}
	if err != nil {
		return org.Erasure{}, err
	}
	_ = s.EndAccess(ctx) // the deletion stands in any case, and the erasure repeats this until it succeeds
	return org.Erasure{IsComplete: state.IsComplete}, nil
}

// EndAccess marks the context's organisation as deleted, once its erasure is recorded. The erasure calls it too, so that it also runs for
// an operator's command, and after a crash.
func (s *Service) EndAccess(ctx context.Context) error {
	id, err := org.Current.Of(ctx)
	if err != nil {
		return err
	}
	// The organisation's own statements and events may be refused already.
	return s.transact(org.Current.None(ctx), func(ctx context.Context) error {
		marked, err := s.selectTexts(org.Current.All(ctx),
			`UPDATE orgs SET is_deleted = true WHERE org = $1 AND NOT is_deleted RETURNING org`, id)
		if err != nil || len(marked) == 0 {
			return err
		}
		if err := s.outbox.Publish(ctx, org.WasDeleted.Fact(org.Changed{ID: id})); err != nil {
			return err
		}
		return s.logChangeOf(ctx, id)
	})
}

// AwaitErasure is the job that waits until a deleted organisation is erased.
func (s *Service) AwaitErasure(ctx context.Context, e org.Changed) error {
	state, err := s.readErasure(ctx, e.ID)
	if err == nil && !state.IsComplete {
		return events.RetryAfter(nil, erasureCheckInterval)
	}
	return err
}

// PublishErasure is the handler that runs after AwaitErasure.
func (s *Service) PublishErasure(ctx context.Context, e org.Changed) error {
	return s.outbox.Publish(ctx, org.WasErased.Fact(e))
}

// GetErasure implements org.Service.
func (s *Service) GetErasure(ctx context.Context, r org.Ref) (org.Erasure, error) {
	person, err := signedInUser(ctx)
	if err != nil {
		return org.Erasure{}, errOrgNotFound
	}
	n, err := s.count(ctx, `SELECT count(*) FROM deletions WHERE person = $1 AND org_id = $2`, person, r.Org)
	if n == 0 {
		return org.Erasure{}, cmp.Or[error](err, errOrgNotFound)
	}
	state, err := s.readErasure(ctx, r.Org)
	if status.CodeOf(err) == status.NotFound {
		return org.Erasure{}, errOrgNotFound
	}
	return state, err
}

func (s *Service) readErasure(ctx context.Context, id string) (org.Erasure, error) {
	ctx, err := org.Current.With(ctx, id)
	if err != nil {
		return org.Erasure{}, err
	}
	state, err := s.eraser.Status(ctx)
	return org.Erasure{IsComplete: state.IsComplete}, err
}
