// Package order is the contract of the order module, which places, confirms and cancels orders. It is for the authors of modules that
// call the order module or subscribe to its events. Begin with [Service].
//
// The module is also an example for authors. Its rules are in internal/core, its SQL in internal/store, its HTTP routes in
// internal/api, and its declaration in orderfx.
package order

import (
	"context"
	"time"

	"holon/transport/contract"
)

// Status is the state of an order. An order starts as Created, and becomes either Confirmed or Cancelled. After that, its status never
// changes.
//
// Deleting an account cancels all its orders that have the status Created. That includes orders placed shortly after the deletion,
// before this module received the event.
type Status string

// The states of an order.
const (
	Created   Status = "created"
	Confirmed Status = "confirmed"
	Cancelled Status = "cancelled"
)

// Item is one line of an order: a product and its quantity. UnitPrice is in minor units of the order's currency, such as cents.
type Item struct {
	SKU       string `json:"sku"`
	Quantity  int64  `json:"quantity"`
	UnitPrice int64  `json:"unit_price"`
}

// Order is a user's order. Total is the sum of quantity × unit price over all items, in minor units.
type Order struct {
	ID        string    `json:"id"`
	UserID    string    `json:"user_id"`
	Status    Status    `json:"status"`
	Currency  string    `json:"currency"`
	Items     []Item    `json:"items"`
	Total     int64     `json:"total"`
	CreatedAt time.Time `json:"created_at"`
	UpdatedAt time.Time `json:"updated_at"`
	// Version starts at 1 and grows with each change of the order.
	Version int64 `json:"version"`
}

// Limits of an order: the number of its items, and the characters of an SKU.
const (
	MaxItems = 100
	MaxSKU   = 64
)

// Service has the module's methods. Every method may also fail with Unavailable (nothing was begun, so a retry is safe),
// DeadlineExceeded and Internal.
//
// Place, Confirm and Cancel take an idempotency key in contract.Once. A repeated request gets the first result, with Replayed set. A
// different request with the same key fails with Invalid "idempotency_key_reused". Each of the three methods has its own idempotency
// keys. A repeated request fails with NotFound if the caller may no longer see the order.
type Service interface {
	// Place creates an order for the calling user.
	//
	// Place usually works while the user module is down, because the order module keeps its own list of users. It calls the user
	// module only for a user who is not on that list yet.
	//
	// Errors: Invalid, which names the field, also for a total that overflows; NotFound "user_not_found" if the caller's account was
	// deleted; StorageFull.
	Place(ctx context.Context, r PlaceRequest) (Result, error)

	// Get returns an order to its owner or to an admin. Errors: NotFound, also for all other callers, so that they cannot find out
	// which IDs exist.
	//holon:idempotent
	Get(ctx context.Context, r GetRequest) (Order, error)

	// List returns the calling user's orders, newest first. An admin gets the orders of UserID, or of all users if UserID is empty.
	// Errors: PermissionDenied for another user's orders; Invalid for a bad cursor, limit or status.
	//holon:idempotent
	List(ctx context.Context, r ListRequest) (Page, error)

	// Confirm changes an order from Created to Confirmed, for an admin. Errors: PermissionDenied; NotFound; Conflict
	// "wrong_order_status", which names the order's status.
	Confirm(ctx context.Context, r ChangeRequest) (Result, error)

	// Cancel changes an order from Created to Cancelled, for its owner or an admin. Errors: NotFound, and Conflict as for Confirm.
	Cancel(ctx context.Context, r ChangeRequest) (Result, error)
}

// PlaceRequest describes a new order.
type PlaceRequest struct {
	Currency string        `json:"currency"`
	Items    []Item        `json:"items"`
	Once     contract.Once `json:"once"`
}

// GetRequest names an order by its ID.
type GetRequest struct {
	ID string `json:"id"`
}

// ListRequest selects a page of orders. An empty UserID means all users for an admin, and the calling user for everyone else. An empty
// Status does not filter. A Limit of 0 means contract.DefaultPageLimit.
type ListRequest struct {
	UserID string `json:"user_id,omitempty"`
	Status Status `json:"status,omitempty"`
	Cursor string `json:"cursor,omitempty"`
	Limit  int    `json:"limit,omitempty"`
}

// Page is one page of orders. NextCursor is empty on the last page.
type Page struct {
	Items      []Order `json:"items"`
	NextCursor string  `json:"next_cursor,omitempty"`
}

// ChangeRequest names the order to change.
type ChangeRequest struct {
	ID   string        `json:"id"`
	Once contract.Once `json:"once"`
}

// Result holds an order as it was right after a change. Replayed is true if the request was a repeat with the same idempotency key.
// The Result is then the stored result of the first request.
type Result struct {
	Order    Order `json:"order"`
	Replayed bool  `json:"replayed,omitempty"`
}
