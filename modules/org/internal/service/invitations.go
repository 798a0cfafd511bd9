package service

import (
	"cmp"
	"context"
	"errors"
	"net/mail"
	"strings"
	"time"
	"uuid"

	"holon/modules/org"
	"holon/modules/org/internal/secret"
	"holon/modules/storage"
	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

var (
	errNoInvitationPage = status.New(status.Conflict, "invitations_not_set_up", "an invitation's link needs the site's public address").
				With(status.DetailHint, "the operator must set user.url, such as https://app.example.com")
	errInvitationNotFound = status.New(status.NotFound, "invitation_not_found", "the organisation has no such invitation")
	errInvalidInvitation  = status.New(status.Invalid, "invalid_invitation", "the invitation has expired, or was used or revoked").
				With(status.DetailHint, "ask an admin of the organisation for a new one")
	errWrongAccount = status.New(status.PermissionDenied, "wrong_account", "the invitation is for another address than your account's").
			With(status.DetailHint, "sign in or sign up with the invited address")
	errAlreadyMember = status.New(status.Conflict, "already_member", "you are a member of the organisation already").
				With(status.DetailHint, "an admin can change your roles")
)

// Invite implements org.Invitations. It never looks for an account, so neither its reply nor its duration shows whether there is one.
func (s *Service) Invite(ctx context.Context, r org.InviteRequest) (org.Invitation, error) {
	page, err := s.invitationPage(ctx, "")
	if err != nil {
		return org.Invitation{}, err
	}
	createdAt := now()
	invitation := org.Invitation{
		ID: uuid.NewV4().String(), Email: r.Email, Roles: newRoleSet(r.Roles...),
		InvitedBy: contract.PrincipalOf(ctx).Subject, ExpiresAt: createdAt.Add(s.config.InvitationTTL),
	}
	err = s.asAdmin(ctx, func(ctx context.Context, caller roleSet) error {
		roles, err := s.memberRoles(r.Roles)
		if err := cmp.Or(err, validateEmail(r.Email)); err != nil {
			return err
		}
		if err := checkOwnerRights(ctx, caller); err != nil && roles.isOwner() {
			return err
		}
		if page == "" {
			return errNoInvitationPage
		}
		if err := s.makeRoomForInvitation(ctx, r.Email); err != nil {
			return err
		}
		if err := s.countAction(ctx, invitation.InvitedBy, "invitations", s.config.MaxMailsPerDay); err != nil {
			return err
		}
		err = s.exec(ctx, `INSERT INTO invitations (id, email, roles, invited_by, created_at, expires_at, host)
			VALUES ($1, $2, $3, $4, $5, $6, $7)`,
			invitation.ID, r.Email, roles, invitation.InvitedBy, createdAt, invitation.ExpiresAt, hostNameOf(r.Host))
		if err != nil {
			return err
		}
		return s.outbox.Publish(ctx, org.InvitationWasCreated.Fact(org.Changed{ID: invitation.ID}))
	})
	return invitation, err
}

func mayInvite(inviter, offered roleSet) bool {
	return inviter.isOwner() || (inviter.isAdmin() && !offered.isOwner())
}

func validateEmail(email string) error {
	parsed, err := mail.ParseAddress(email)
	if err != nil || parsed.Address != email || !contract.IsText(email) || len(email) > user.MaxEmail {
		return status.New(status.Invalid, "", "email must be an address of at most %d bytes", user.MaxEmail).
			WithField("email", "is not valid")
	}
	return nil
}

// makeRoomForInvitation revokes the open invitation of an address, and fails if too many others are open.
func (s *Service) makeRoomForInvitation(ctx context.Context, email string) error {
	remaining, err := s.revokeInvitationsIf(ctx, func(i org.Invitation) bool { return strings.EqualFold(i.Email, email) })
	if err == nil && remaining >= s.config.MaxInvitations {
		return status.New(status.Conflict, "too_many_invitations", "%d invitations are open, which is the limit", remaining).
			With(status.DetailHint, "revoke some, or wait until they are accepted")
	}
	return err
}

// revokeInvitationsBeyond revokes those invitations of a person that they could not make with their new roles.
func (s *Service) revokeInvitationsBeyond(ctx context.Context, person string, roles roleSet) error {
	_, err := s.revokeInvitationsIf(ctx, func(i org.Invitation) bool { return i.InvitedBy == person && !mayInvite(roles, i.Roles) })
	return err
}

// revokeInvitationsIf revokes the open invitations that match, and returns the number of the others.
func (s *Service) revokeInvitationsIf(ctx context.Context, matches func(org.Invitation) bool) (remaining int, err error) {
	open, err := s.openInvitations(ctx)
	for _, invitation := range open {
		if !matches(invitation) {
			remaining++
		} else if err := s.revokeInvitation(ctx, invitation.ID); err != nil {
			return 0, err
		}
	}
	return remaining, err
}

func (s *Service) revokeInvitation(ctx context.Context, id string) error {
	if err := storage.ExecOne(ctx, s.db, errInvitationNotFound, `DELETE FROM invitations WHERE id = $1`, id); err != nil {
		return err
	}
	return s.outbox.Publish(ctx, org.InvitationWasRevoked.Fact(org.Changed{ID: id}))
}

func (s *Service) openInvitations(ctx context.Context) ([]org.Invitation, error) {
	fields := func(i *org.Invitation) []any {
		return []any{&i.ID, &i.Email, scanRoles(&i.Roles), &i.InvitedBy, &i.ExpiresAt}
	}
	return storage.Select(ctx, s.db, fields,
		`SELECT id, email, roles, invited_by, expires_at FROM invitations WHERE expires_at > $1 ORDER BY created_at, id`, now())
}

// ListInvitations implements org.Invitations.
func (s *Service) ListInvitations(ctx context.Context, _ struct{}) (list org.List[org.Invitation], err error) {
	if _, err := s.requireAdmin(ctx); err != nil {
		return list, err
	}
	list.Items, err = s.openInvitations(ctx)
	return list, err
}

// RevokeInvitation implements org.Invitations.
func (s *Service) RevokeInvitation(ctx context.Context, r org.ItemRef) (struct{}, error) {
	return struct{}{}, s.asAdmin(ctx, func(ctx context.Context, _ roleSet) error { return s.revokeInvitation(ctx, r.ID) })
}

// storedOffer is an open invitation that a token has led to.
type storedOffer struct {
	org.Offer
	id        string
	createdAt time.Time
}

func (s *Service) findOffer(ctx context.Context, token string) (o storedOffer, err error) {
	err = s.db.QueryRowContext(org.Current.All(ctx), `SELECT o.org, o.name, i.email, i.roles, i.id, i.created_at
		FROM invitations i JOIN orgs o ON o.org = i.org WHERE i.digest = $1 AND i.expires_at > $2 AND NOT o.is_deleted`,
		secret.Digest(token), now()).Scan(&o.Org, &o.Name, &o.Email, scanRoles(&o.Roles), &o.id, &o.createdAt)
	return o, ifNoRows(err, errInvalidInvitation)
}

// CheckInvitation implements org.Invitations.
func (s *Service) CheckInvitation(ctx context.Context, r org.TokenRequest) (org.Offer, error) {
	offer, err := s.findOffer(ctx, r.Token)
	return offer.Offer, err
}

// AcceptInvitation implements org.Invitations.
func (s *Service) AcceptInvitation(ctx context.Context, r org.TokenRequest) (joined org.Org, err error) {
	person, err := signedInUser(ctx)
	if err != nil {
		return joined, err
	}
	offer, err := s.findOffer(ctx, r.Token)
	if err != nil {
		return joined, err
	}
	if err := s.requireAccount(ctx, user.ProfilesRequest{Emails: []string{offer.Email}}, errWrongAccount); err != nil {
		return joined, err
	}
	if ctx, err = org.Current.With(ctx, offer.Org); err != nil {
		return joined, err
	}
	err = s.transact(ctx, func(ctx context.Context) (err error) {
		if err := s.useInvitation(ctx, offer, person); err != nil {
			return err
		}
		joined, err = s.readOrg(ctx) // not Get, because joining needs no second factor
		joined.Roles = offer.Roles
		return err
	})
	return joined, err
}

func (s *Service) useInvitation(ctx context.Context, offer storedOffer, person string) error {
	// A person who was removed cannot return with an invitation from before.
	used, err := s.selectTexts(ctx, `DELETE FROM invitations WHERE id = $1
		AND NOT EXISTS (SELECT 1 FROM former_members WHERE person = $2 AND left_at > $3) RETURNING id`, offer.id, person, offer.createdAt)
	if len(used) == 0 {
		return cmp.Or[error](err, errInvalidInvitation)
	}
	if _, err := s.rolesOf(ctx, person); !errors.Is(err, errMemberNotFound) {
		return cmp.Or[error](err, errAlreadyMember)
	}
	if err := s.requireRoomForOrg(ctx, person); err != nil {
		return err
	}
	return s.insertMember(ctx, person, offer.Roles)
}
