package org

import (
	"context"

	"holon/transport/contract"
)

// Members has the methods for the members of the context's organisation. Only an owner may change an owner, or give that role. A change
// that would leave the organisation without an owner fails with Conflict "last_owner". A change of who owns it needs a
// recent sign-in, or fails with contract.ErrSignInNotRecent.
type Members interface {
	// ListMembers returns the members to a member, sorted by their IDs.
	//holon:idempotent
	ListMembers(ctx context.Context, r contract.PageRequest) (contract.Page[Member], error)
	// SetRoles replaces a member's roles, for an admin.
	//holon:idempotent
	SetRoles(ctx context.Context, r SetRolesRequest) (struct{}, error)
	// RemoveMember removes a member, for an admin or for that member. A member needs no second factor to leave.
	RemoveMember(ctx context.Context, r RemoveMemberRequest) (struct{}, error)
	// TransferOwnership makes another member an owner, and the calling owner an admin.
	TransferOwnership(ctx context.Context, r TransferRequest) (struct{}, error)
}

// Owners lets the user module keep the account of an organisation's last owner.
type Owners interface {
	// PrepareAccountDeletion fails with Conflict "last_owner" if an organisation has no other owner than the user. Otherwise the user no
	// longer counts as the owner who lets another leave.
	//holon:idempotent callers=user
	PrepareAccountDeletion(ctx context.Context, r AccountRef) (struct{}, error)
}

// Member is a person in an organisation.
type Member struct {
	User  string   `json:"user" doc:"The ID of the member's account."`
	Name  string   `json:"name" doc:"Empty for a user of an external issuer."`
	Email string   `json:"email" doc:"Empty for a user of an external issuer."`
	Roles []string `json:"roles"`
}

// AccountRef names a person by the ID of their account.
type AccountRef struct {
	User string `json:"user"`
}

// SetRolesRequest has all roles that a member will have, which may be none.
type SetRolesRequest struct {
	User  string   `json:"user" path:"user"`
	Roles []string `json:"roles" maxItems:"64"`
}

// RemoveMemberRequest names the member to remove.
type RemoveMemberRequest struct {
	User string `json:"user" path:"user"`
}

// TransferRequest names the member who becomes an owner.
type TransferRequest struct {
	User string `json:"user" minLength:"1" maxLength:"512"`
}
