package org

import (
	"context"
	"time"
)

// Invitations has the methods with which admins invite people by mail, and with which those people join.
type Invitations interface {
	// Invite mails a link to an address, and replaces the open invitation of that address. Errors: Conflict "too_many_invitations" and
	// "invitations_not_set_up"; Exhausted "daily_limit".
	Invite(ctx context.Context, r InviteRequest) (Invitation, error)
	// ListInvitations returns the open invitations, the oldest first.
	//holon:idempotent
	ListInvitations(ctx context.Context, r struct{}) (List[Invitation], error)
	// RevokeInvitation ends an open invitation.
	RevokeInvitation(ctx context.Context, r ItemRef) (struct{}, error)
	// CheckInvitation describes an invitation to whoever has its token, and does not use it up. Errors: Invalid "invalid_invitation".
	//holon:idempotent
	CheckInvitation(ctx context.Context, r TokenRequest) (Offer, error)
	// AcceptInvitation makes the caller a member. Errors: Invalid "invalid_invitation"; PermissionDenied "wrong_account" unless the
	// caller's account has the invited address; Conflict "already_member" and "too_many_orgs".
	AcceptInvitation(ctx context.Context, r TokenRequest) (Org, error)
}

// Invitation is an open invitation as admins see it.
type Invitation struct {
	ID        string    `json:"id"`
	Email     string    `json:"email"`
	Roles     []string  `json:"roles"`
	InvitedBy string    `json:"invited_by" doc:"The ID of the admin's account."`
	ExpiresAt time.Time `json:"expires_at"`
}

// InviteRequest names the address to invite, which needs no account yet, and the roles of the new member.
type InviteRequest struct {
	Email string   `json:"email" maxLength:"254" example:"bo@example.com"`
	Roles []string `json:"roles,omitempty" maxItems:"64"`
	// Host is the result of web.HostOf, or "". The link leads to that host if it is one of the organisation's own.
	Host string `json:"host,omitempty"`
}

// ItemRef names an invitation or a key by its ID.
type ItemRef struct {
	ID string `json:"id" path:"id"`
}

// TokenRequest has the token from an invitation's link.
type TokenRequest struct {
	Token string `json:"token" maxLength:"128"`
}

// Offer is an open invitation as the invited person sees it.
type Offer struct {
	Org   string   `json:"org" doc:"The organisation's ID."`
	Name  string   `json:"name" doc:"The organisation's name."`
	Email string   `json:"email" doc:"The invited address."`
	Roles []string `json:"roles"`
}
