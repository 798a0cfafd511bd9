package core

import (
	"context"
	"errors"
	"time"

	"holon/modules/order"
	"holon/modules/user"
	"holon/transport/contract"
)

// ErrNotFound is what a Store answers when there is no such row.
var ErrNotFound = errors.New("not found")

// Store keeps the rows. View reads, Update writes: what fn did is kept when fn and Update return nil, and never
// otherwise. Join runs fn in the transaction that ctx belongs to; whoever gets an error returns it. ViewDurable is View
// for what an answer of success rests on: when it returns nil, no failover can undo what fn has read.
type Store interface {
	View(ctx context.Context, fn func(context.Context, Rows) error) error
	ViewDurable(ctx context.Context, fn func(context.Context, Rows) error) error
	Update(ctx context.Context, fn func(context.Context, Rows) error) error
	Join(ctx context.Context, fn func(context.Context, Rows) error) error
}

// Rows are the operations inside View, Update and Join.
type Rows interface {
	Order(ctx context.Context, id string) (order.Order, error)
	// OrdersBefore returns orders with ids below before ("" for all), newest first; empty filters filter nothing.
	OrdersBefore(ctx context.Context, userID string, s order.Status, before string, limit int) ([]order.Order, error)
	// Insert adds an order if its user was heard of and is not deleted, and reports whether it did.
	Insert(ctx context.Context, o order.Order) (bool, error)
	// SaveStatus keeps status, version and time of change.
	SaveStatus(ctx context.Context, o order.Order) error

	Customer(ctx context.Context, userID string) (Customer, error)
	// MergeCustomer adds to what was heard of a user. The highest version stays, and so does a deletion.
	MergeCustomer(ctx context.Context, c Customer) error
	RemoveCustomer(ctx context.Context, userID string) error

	Response(ctx context.Context, scope KeyScope) (StoredResponse, error)
	// PutResponse keeps an answer, unless there is one for its key that was given after the time expired, and reports
	// whether it did.
	PutResponse(ctx context.Context, a StoredResponse, expired time.Time) (bool, error)
	// RemoveResponses forgets up to limit answers given before a time and returns how many it forgot.
	RemoveResponses(ctx context.Context, before time.Time, limit int) (int, error)
}

// Users is what the module asks of the user module.
type Users interface {
	Exists(ctx context.Context, req user.ExistsRequest) (user.ExistsReply, error)
}

// Publisher tells others what has happened.
type Publisher interface {
	// Publish adds a fact to the transaction that ctx belongs to: it is kept, and then reaches everybody who listens, or
	// undone with it. Whoever gets an error returns it.
	Publish(ctx context.Context, f contract.Fact) error
}
