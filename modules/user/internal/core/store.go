package core

import (
	"context"
	"errors"
)

// What a Store answers beside its own faults.
var (
	// ErrNotFound means there is no such row.
	ErrNotFound = errors.New("not found")
	// ErrEmailTaken means another account has the address.
	ErrEmailTaken = errors.New("email taken")
	// ErrKeyNameTaken means the account has an API key of this name.
	ErrKeyNameTaken = errors.New("name of an API key taken")
)

// Store keeps the rows. View reads, Update writes: what fn did is kept when fn and Update return nil, and never
// otherwise. Join runs fn in the transaction that ctx belongs to; whoever gets an error returns it.
type Store interface {
	View(ctx context.Context, fn func(context.Context, Rows) error) error
	Update(ctx context.Context, fn func(context.Context, Rows) error) error
	Join(ctx context.Context, fn func(context.Context, Rows) error) error
	// Shrink is Update for a write that adds no more than it removes. It is still taken when the disk is nearly full.
	Shrink(ctx context.Context, fn func(context.Context, Rows) error) error
}

// Rows are the operations inside View, Update and Join. Addresses are compared without regard to case.
type Rows interface {
	Account(ctx context.Context, id string) (Account, error)
	AccountByEmail(ctx context.Context, email string) (Account, error)
	AccountsAfter(ctx context.Context, id string, limit int) ([]Account, error)
	// Insert and Save keep everything but what was ordered.
	Insert(ctx context.Context, a Account) error
	Save(ctx context.Context, a Account) error
	// Remove removes an account with its orders and API keys.
	Remove(ctx context.Context, id string) error

	// AddOrder keeps an order unless it is kept already, and reports whether it did.
	AddOrder(ctx context.Context, o Order) (bool, error)
	Order(ctx context.Context, userID, id string) (Order, error)
	SaveOrder(ctx context.Context, o Order) error
	// Recount has Replace called on the sums of an account, at the end of the transaction. Where there is no such account,
	// its orders are removed then.
	Recount(ctx context.Context, userID string, was, is Sum) error
	// OrdersAfter returns orders beyond one, by account and id, with nothing but these; and RemoveOrder removes one.
	OrdersAfter(ctx context.Context, userID, id string, limit int) ([]Order, error)
	RemoveOrder(ctx context.Context, userID, id string) error

	SigningKeys(ctx context.Context) ([]SigningKey, error)
	PutSigningKey(ctx context.Context, k SigningKey) error
	RemoveSigningKey(ctx context.Context, id string) error

	APIKeyRows
	SessionRows
	RevocationRows
	GuessRows
}
