package org

import (
	"context"

	"holon/transport/contract"
)

// Service has the methods for organisations. Get, Update and Delete work on the context's organisation, as do the methods of [Members],
// [Invitations] and [Keys]. They fail with NotFound for a caller who is no member, and with PermissionDenied for one who lacks the role.
// If the organisation requires a second factor, a member who has signed in without one gets PermissionDenied "second_factor_required".
type Service interface {
	// Create makes an organisation whose owner is the caller. Errors: Conflict "too_many_orgs"; Exhausted "daily_limit".
	Create(ctx context.Context, r CreateRequest) (Org, error)
	// ListMine returns the caller's organisations, sorted by name.
	//holon:idempotent
	ListMine(ctx context.Context, r struct{}) (List[Org], error)
	// Get returns the organisation to a member.
	//holon:idempotent
	Get(ctx context.Context, r struct{}) (Org, error)
	// Update changes the organisation, for an admin. The host names stay. Only an admin who has signed in with a second factor can change
	// whether one is required.
	//holon:idempotent
	Update(ctx context.Context, r UpdateRequest) (Org, error)
	// Delete ends all access, and begins to erase the organisation in every module, for an owner who has just signed in.
	// A refusal changes nothing.
	Delete(ctx context.Context, r struct{}) (Erasure, error)
	// GetErasure returns the state of an erasure to the person who has deleted the organisation, and NotFound to all others.
	//holon:idempotent
	GetErasure(ctx context.Context, r Ref) (Erasure, error)
	// ListAll returns all organisations by ID, to an operator or to a module with a Grant.
	//holon:idempotent callers=node
	ListAll(ctx context.Context, r contract.PageRequest) (contract.Page[Summary], error)
}

// Org is an organisation as one of its members sees it.
type Org struct {
	ID    string   `json:"id"`
	Name  string   `json:"name"`
	Roles []string `json:"roles" doc:"Your roles in it."`
	Hosts []string `json:"hosts" doc:"Its host names."`

	RequireSecondFactor bool `json:"require_second_factor" doc:"Whether members must sign in with a second factor."`
}

// Summary is an organisation in the list of all.
type Summary struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Members int    `json:"members"`
	Owners  int    `json:"owners"`
}

// List is a list that is short enough to need no pages.
type List[T any] struct {
	Items []T `json:"items"`
}

// Ref names an organisation by its ID.
type Ref struct {
	Org string `json:"org" path:"org"`
}

// CreateRequest describes a new organisation. Its name need not be unique.
type CreateRequest struct {
	Name string        `json:"name" minLength:"1" maxLength:"100"`
	Once contract.Once `json:"once"`
}

// UpdateRequest has the changes to an organisation. A nil field stays as it is.
type UpdateRequest struct {
	Name                *string `json:"name,omitempty" minLength:"1" maxLength:"100"`
	RequireSecondFactor *bool   `json:"require_second_factor,omitempty" doc:"Whether members must sign in with a second factor."`
}

// Erasure is the state of a deleted organisation's data.
type Erasure struct {
	IsComplete bool `json:"complete" doc:"Whether every module has erased the organisation's data."`
}

// AllIDs returns the function with which schedule.ForEachTenant lists the organisations. The calling module needs a Grant for [ListAll].
func AllIDs(orgs Service) func(context.Context) ([]string, error) {
	return func(ctx context.Context) (ids []string, err error) {
		r := contract.PageRequest{Limit: contract.MaxPageLimit}
		for {
			page, err := orgs.ListAll(ctx, r)
			if err != nil {
				return nil, err
			}
			for _, o := range page.Items {
				ids = append(ids, o.ID)
			}
			if page.NextCursor == "" {
				return ids, nil
			}
			r.Cursor = page.NextCursor
		}
	}
}
