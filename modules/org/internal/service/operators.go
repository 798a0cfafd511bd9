package service

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"holon/modules/org"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// inOrg returns the context of the organisation that an operator has named.
func (s *Service) inOrg(ctx context.Context, id string) (context.Context, error) {
	errUnknown := status.New(status.NotFound, "tenant_not_found", "there is no organisation with the ID %q", id).
		With(status.DetailHint, "holon org ls lists the IDs")
	n, err := s.count(org.Current.All(ctx), `SELECT count(*) FROM orgs WHERE org = $1 AND NOT is_deleted`, id)
	if n == 0 {
		return nil, cmp.Or[error](err, errUnknown)
	}
	return org.Current.With(ctx, id)
}

// asOperator runs a change of an organisation in a transaction.
func (s *Service) asOperator(ctx context.Context, id string, change func(context.Context) error) error {
	return s.transact(ctx, func(ctx context.Context) error {
		ctx, err := s.inOrg(ctx, id)
		if err != nil {
			return err
		}
		return change(ctx)
	})
}

// findPerson returns the person with an address or an ID, as a member without roles.
func (s *Service) findPerson(ctx context.Context, text string) (org.Member, error) {
	found, err := s.profiles.FindProfiles(ctx, user.ProfilesRequest{IDs: []string{text}, Emails: []string{text}})
	switch {
	case err != nil:
		return org.Member{}, err
	case len(found.Items) > 0:
		p := found.Items[0]
		return org.Member{User: p.ID, Name: p.Name, Email: p.Email}, nil
	case strings.Contains(text, "|"):
		return org.Member{User: text}, nil
	}
	return org.Member{}, errUserNotFound
}

var errUserNotFound = status.New(status.NotFound, "user_not_found", "no account has this address or ID").
	With(status.DetailHint, "the person must sign up first")

// Show implements org.Operators.
func (s *Service) Show(ctx context.Context, r org.ShowRequest) (org.Details, error) {
	ctx, err := s.inOrg(ctx, r.Org)
	if err != nil {
		return org.Details{}, err
	}
	o, err := s.readOrg(ctx)
	if err != nil {
		return org.Details{}, err
	}
	page, err := s.readMembers(ctx, contract.PageRequest{Limit: contract.MaxPageLimit, Cursor: r.Cursor})
	return org.Details{
		ID: o.ID, Name: o.Name, Hosts: o.Hosts, RequireSecondFactor: o.RequireSecondFactor, Members: page.Items, NextCursor: page.NextCursor,
	}, err
}

// CreateFor implements org.Operators.
func (s *Service) CreateFor(ctx context.Context, r org.CreateForRequest) (org.Details, error) {
	roles, err := s.memberRoles(r.Roles)
	if err := cmp.Or(err, validateName(r.Name)); err != nil {
		return org.Details{}, err
	}
	owner, err := s.findPerson(ctx, r.Owner)
	if err != nil {
		return org.Details{}, err
	}
	var id string
	err = s.transact(ctx, func(ctx context.Context) (err error) {
		id, err = s.insertOrg(ctx, r.Name, owner.User, roles.with(org.Owner))
		return err
	})
	if err != nil {
		return org.Details{}, err
	}
	return s.Show(ctx, org.ShowRequest{Org: id})
}

// AddMember implements org.Operators.
func (s *Service) AddMember(ctx context.Context, r org.PersonRequest) (org.Member, error) {
	added, err := s.memberRoles(r.Roles)
	if err != nil {
		return org.Member{}, err
	}
	m, err := s.findPerson(ctx, r.Person)
	if err != nil {
		return m, err
	}
	err = s.asOperator(ctx, r.Org, func(ctx context.Context) error {
		before, err := s.rolesOf(ctx, m.User)
		m.Roles = before.with(added...)
		if errors.Is(err, errMemberNotFound) {
			return s.insertMember(ctx, m.User, m.Roles)
		}
		if err != nil {
			return err
		}
		return s.updateMember(ctx, m.User, before, m.Roles)
	})
	return m, err
}

// DropMember implements org.Operators.
func (s *Service) DropMember(ctx context.Context, r org.PersonRequest) (org.Member, error) {
	m, err := s.findPerson(ctx, r.Person)
	if errors.Is(err, errUserNotFound) { // after a restore of the user module, a member may have no account
		m.User = r.Person
	} else if err != nil {
		return m, err
	}
	return m, s.asOperator(ctx, r.Org, func(ctx context.Context) error {
		roles, err := s.rolesOf(ctx, m.User)
		if err != nil {
			return err
		}
		return s.removeMember(ctx, m.User, roles)
	})
}

// SetSecondFactor implements org.Operators.
func (s *Service) SetSecondFactor(ctx context.Context, r org.SecondFactorRequest) (struct{}, error) {
	return struct{}{}, s.asOperator(ctx, r.Org, func(ctx context.Context) error { return s.setSecondFactor(ctx, r.Org, r.IsRequired) })
}
