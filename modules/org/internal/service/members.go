package service

import (
	"context"
	"slices"
	"strings"

	"holon/modules/org"
	"holon/modules/org/internal/secondfactor"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

var (
	errMemberNotFound = status.New(status.NotFound, "member_not_found", "the organisation has no such member")
	errLastOwner      = status.New(status.Conflict, "last_owner", "the organisation would have no owner").
				With(status.DetailHint, "make another member an owner first, or delete the organisation")
)

var allMembers = contract.List[org.Member, string]{Name: "members", Key: func(m org.Member) string { return m.User }}

// ListMembers implements org.Members.
func (s *Service) ListMembers(ctx context.Context, r contract.PageRequest) (contract.Page[org.Member], error) {
	if _, err := s.callerRoles(ctx); err != nil {
		return contract.Page[org.Member]{}, err
	}
	return s.readMembers(ctx, r)
}

func (s *Service) readMembers(ctx context.Context, r contract.PageRequest) (contract.Page[org.Member], error) {
	fields := func(m *org.Member) []any { return []any{&m.User, scanRoles(&m.Roles)} }
	page, err := allMembers.Page(r, func(after string, limit int) ([]org.Member, error) {
		return storage.Select(ctx, s.db, fields,
			`SELECT person, roles FROM members WHERE person > $1 ORDER BY person LIMIT $2`, after, limit)
	})
	if err != nil {
		return page, err
	}
	var ids []string
	for _, m := range page.Items {
		ids = append(ids, m.User)
	}
	found, err := s.profiles.FindProfiles(ctx, user.ProfilesRequest{IDs: ids})
	for _, p := range found.Items {
		m := &page.Items[slices.Index(ids, p.ID)]
		m.Name = p.Name
		m.Email = p.Email
	}
	return page, err
}

// SetRoles implements org.Members.
func (s *Service) SetRoles(ctx context.Context, r org.SetRolesRequest) (struct{}, error) {
	return struct{}{}, s.asAdmin(ctx, func(ctx context.Context, caller roleSet) error {
		after, err := s.memberRoles(r.Roles)
		if err != nil {
			return err
		}
		before, err := s.rolesOf(ctx, r.User)
		if err != nil {
			return err
		}
		if before.isOwner() && !caller.isOwner() {
			return errNotOwner
		}
		if err := checkOwnerRights(ctx, caller); err != nil && before.isOwner() != after.isOwner() {
			return err
		}
		return s.updateMember(ctx, r.User, before, after)
	})
}

// RemoveMember implements org.Members.
func (s *Service) RemoveMember(ctx context.Context, r org.RemoveMemberRequest) (struct{}, error) {
	return struct{}{}, s.transact(ctx, func(ctx context.Context) error {
		caller, lacksFactor, err := s.callerMembership(ctx)
		if err != nil {
			return err
		}
		p := contract.PrincipalOf(ctx)
		isLeaving := p.Subject == r.User && p.Key == ""
		if !isLeaving && lacksFactor {
			return secondfactor.ErrRequired
		}
		if !isLeaving && !caller.isAdmin() {
			return errNotAdmin
		}
		roles, err := s.rolesOf(ctx, r.User)
		if err != nil {
			return err
		}
		if err := checkOwnerRights(ctx, caller); err != nil && roles.isOwner() {
			return err
		}
		return s.removeMember(ctx, r.User, roles)
	})
}

// TransferOwnership implements org.Members.
func (s *Service) TransferOwnership(ctx context.Context, r org.TransferRequest) (struct{}, error) {
	return struct{}{}, s.transact(ctx, func(ctx context.Context) error {
		caller, err := s.requireOwner(ctx)
		if err != nil {
			return err
		}
		person, err := signedInUser(ctx)
		if err != nil {
			return err
		}
		if person == r.User {
			return status.New(status.Invalid, "", "you are an owner already: name another member").WithField("user", "is yourself")
		}
		successor, err := s.rolesOf(ctx, r.User)
		if err != nil {
			return err
		}
		if err := s.updateMember(ctx, r.User, successor, successor.with(org.Owner)); err != nil {
			return err
		}
		return s.updateMember(ctx, person, caller, caller.without(org.Owner).with(org.Admin))
	})
}

func (s *Service) rolesOf(ctx context.Context, person string) (roles roleSet, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT roles FROM members WHERE person = $1`, person).Scan(&roles)
	return roles, ifNoRows(err, errMemberNotFound)
}

func (s *Service) insertMember(ctx context.Context, person string, roles roleSet) error {
	if err := s.exec(ctx, `INSERT INTO members (person, roles, is_owner) VALUES ($1, $2, $3)`, person, roles, roles.isOwner()); err != nil {
		return err
	}
	return s.publishChange(ctx, org.MemberHasJoined.Fact(org.MemberChanged{User: person, Roles: roles}))
}

func (s *Service) updateMember(ctx context.Context, person string, before, after roleSet) error {
	if before.isOwner() && !after.isOwner() {
		if err := s.requireOtherOwner(ctx, person); err != nil {
			return err
		}
	}
	if err := s.exec(ctx, `UPDATE members SET roles = $2, is_owner = $3 WHERE person = $1`, person, after, after.isOwner()); err != nil {
		return err
	}
	if slices.Equal(before, after) {
		return nil
	}
	if err := s.revokeInvitationsBeyond(ctx, person, after); err != nil {
		return err
	}
	return s.publishChange(ctx, org.RolesWereChanged.Fact(org.MemberChanged{User: person, Roles: after}))
}

func (s *Service) removeMember(ctx context.Context, person string, roles roleSet) error {
	if roles.isOwner() {
		if err := s.requireOtherOwner(ctx, person); err != nil {
			return err
		}
	}
	err := s.exec(ctx, `INSERT INTO former_members (person, left_at) VALUES ($1, $2)
		ON CONFLICT (org, person) DO UPDATE SET left_at = excluded.left_at`, person, now())
	if err != nil {
		return err
	}
	return s.deleteMember(ctx, person)
}

// deleteMember ends a membership, if there is one.
func (s *Service) deleteMember(ctx context.Context, person string) error {
	deleted, err := s.selectTexts(ctx, `DELETE FROM members WHERE person = $1 RETURNING person`, person)
	if err != nil || len(deleted) == 0 {
		return err
	}
	if err := s.revokeInvitationsBeyond(ctx, person, nil); err != nil {
		return err
	}
	return s.publishChange(ctx, org.MemberHasLeft.Fact(org.MemberChanged{User: person}))
}

func (s *Service) requireOtherOwner(ctx context.Context, person string) error {
	n, err := s.count(ctx, `SELECT count(*) FROM members WHERE is_owner AND person <> $1`, person)
	if err == nil && n == 0 {
		return errLastOwner
	}
	return err
}

// PrepareAccountDeletion implements org.Owners. The event about the deletion may take long, so the person stops counting as an owner now.
func (s *Service) PrepareAccountDeletion(ctx context.Context, r org.AccountRef) (struct{}, error) {
	return struct{}{}, s.transact(org.Current.All(ctx), func(ctx context.Context) error {
		if err := s.requireOtherOwnerInAll(ctx, r.User); err != nil {
			return err
		}
		return s.exec(ctx, `UPDATE members SET is_owner = false WHERE person = $1 AND is_owner`, r.User)
	})
}

func (s *Service) requireOtherOwnerInAll(ctx context.Context, person string) error {
	ids, err := s.selectTexts(ctx, `SELECT m.org FROM members m JOIN orgs o ON o.org = m.org
		WHERE m.person = $1 AND m.is_owner AND NOT o.is_deleted
		AND NOT EXISTS (SELECT 1 FROM members other WHERE other.org = m.org AND other.is_owner AND other.person <> $1)
		ORDER BY m.org`, person)
	if len(ids) > 0 {
		return status.New(status.Conflict, "last_owner", "the account is the only owner of these organisations: %s",
			strings.Join(ids, ", ")).With(status.DetailHint, "give each of them another owner first, or delete it")
	}
	return err
}
