package service

import (
	"context"
	"errors"

	"holon/modules/org"
	"holon/modules/user"
	"holon/transport/status"
)

// deletionDays is for how long the person who has deleted an organisation can see the state of its erasure.
const deletionDays = 30

var errErased = status.New(status.NotFound, "tenant_erased", "the organisation is being erased")

// ForgetAccount handles the deletion of an account. Its statements see all organisations.
func (s *Service) ForgetAccount(ctx context.Context, e user.Changed) error {
	ids, err := s.selectTexts(ctx, `SELECT org FROM members WHERE person = $1 UNION SELECT org FROM former_members WHERE person = $1`, e.ID)
	if err != nil {
		return err
	}
	for _, id := range ids {
		// The savepoint keeps an organisation that is being erased from failing the others.
		err := s.transact(ctx, func(ctx context.Context) error { return s.forgetAccountIn(ctx, id, e.ID) })
		if err != nil && !errors.Is(err, errErased) {
			return err
		}
	}
	if err := s.exec(ctx, `DELETE FROM deletions WHERE person = $1`, e.ID); err != nil {
		return err
	}
	return s.exec(ctx, `DELETE FROM daily_counts WHERE person = $1`, e.ID)
}

func (s *Service) forgetAccountIn(ctx context.Context, id, person string) error {
	ctx, err := org.Current.With(ctx, id)
	if err != nil {
		return err
	}
	if err := s.deleteMember(ctx, person); err != nil {
		return err
	}
	if err := s.exec(ctx, `DELETE FROM invitations WHERE invited_by = $1`, person); err != nil { // those that have expired
		return err
	}
	if err := s.exec(ctx, `DELETE FROM former_members WHERE person = $1`, person); err != nil {
		return err
	}
	return s.outbox.Publish(ctx, org.AccountWasDeleted.Fact(org.MemberChanged{User: person}))
}

// Prune deletes the rows that have expired.
func (s *Service) Prune(ctx context.Context) error {
	ctx = org.Current.All(ctx)
	return errors.Join(
		s.exec(ctx, `DELETE FROM invitations WHERE expires_at <= $1`, now()),
		s.exec(ctx, `DELETE FROM deletions WHERE requested_at < $1`, now().AddDate(0, 0, -deletionDays)),
		s.exec(ctx, `DELETE FROM daily_counts WHERE day < $1`, today()))
}
