package org

import "context"

// Operators has the methods behind the command holon org. They check no user, and the limits for users do not apply.
type Operators interface {
	// Show returns an organisation with its host names, and a page of its members.
	//holon:idempotent callers=node
	Show(ctx context.Context, r ShowRequest) (Details, error)
	// CreateFor makes an organisation for an owner.
	//holon:callers=node
	CreateFor(ctx context.Context, r CreateForRequest) (Details, error)
	// AddMember makes a person a member if they are none, and adds to their roles.
	//holon:idempotent callers=node
	AddMember(ctx context.Context, r PersonRequest) (Member, error)
	// DropMember removes a member. Errors: Conflict "last_owner".
	//holon:callers=node
	DropMember(ctx context.Context, r PersonRequest) (Member, error)
	// ChangeHosts adds and removes host names, and returns all that the organisation then has. Errors: Conflict "host_taken".
	//holon:callers=node
	ChangeHosts(ctx context.Context, r HostsRequest) (List[string], error)
	// SetSecondFactor sets whether the members must sign in with a second factor.
	//holon:idempotent callers=node
	SetSecondFactor(ctx context.Context, r SecondFactorRequest) (struct{}, error)
}

// ShowRequest names an organisation. Cursor is the NextCursor of the page before.
type ShowRequest struct {
	Org    string `json:"org"`
	Cursor string `json:"cursor,omitempty"`
}

// Details is an organisation as an operator sees it. NextCursor is set if it has further members.
type Details struct {
	ID         string   `json:"id"`
	Name       string   `json:"name"`
	Hosts      []string `json:"hosts"`
	Members    []Member `json:"members"`
	NextCursor string   `json:"next_cursor,omitempty"`

	RequireSecondFactor bool `json:"require_second_factor"`
}

// CreateForRequest describes a new organisation. Owner is like PersonRequest.Person, and gets Roles besides the role owner.
type CreateForRequest struct {
	Name  string   `json:"name"`
	Owner string   `json:"owner"`
	Roles []string `json:"roles,omitempty"`
}

// PersonRequest names a person by an account's address or ID, or as ISSUER|SUBJECT. Only AddMember uses Roles.
type PersonRequest struct {
	Org    string   `json:"org"`
	Person string   `json:"person"`
	Roles  []string `json:"roles,omitempty"`
}

// HostsRequest lists the host names to add to an organisation, and those to remove.
type HostsRequest struct {
	Org    string   `json:"org"`
	Add    []string `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
}

// SecondFactorRequest says whether an organisation requires a second factor from now on.
type SecondFactorRequest struct {
	Org        string `json:"org"`
	IsRequired bool   `json:"required"`
}
