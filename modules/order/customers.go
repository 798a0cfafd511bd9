package order

import "context"

// Customers reports what the module remembers about users. An import of accounts calls it, so that nobody gets the ID, and so the orders,
// of a deleted user.
type Customers interface {
	// FindKnown returns those of the given users who are customers or have orders, even if they were deleted.
	//holon:idempotent callers=node
	FindKnown(ctx context.Context, r UserIDs) (UserIDs, error)
}

// UserIDs names users.
type UserIDs struct {
	IDs []string `json:"ids"`
}
