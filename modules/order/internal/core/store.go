package core

import (
	"context"
	"errors"

	"holon/modules/order"
	"holon/modules/user"
	"holon/transport/contract"
)

// ErrNotFound is the error of Tables for a row that does not exist.
var ErrNotFound = errors.New("not found")

// Store runs functions on the module's database, and passes each function the [Tables] with which it reads and writes the tables.
//   - View runs a function that only reads.
//   - Update runs fn in a transaction. The changes are stored only if both fn and Update return nil.
//   - UpdateOnce is Update for a request with an idempotency key. If the user's key has already succeeded for this operation, nothing
//     changes, and the result is the earlier one, with Replayed set.
//   - Join runs fn in the transaction that ctx belongs to. The caller must return any error, so that the transaction rolls back.
//
// Package store implements Store by embedding storage.Rows. A call of Update therefore goes to storage.Rows.Update, and from there to
// storage.Queries.Write, which runs the transaction. UpdateOnce gets there through idempotency.Do.
type Store interface {
	View(ctx context.Context, fn func(context.Context, Tables) error) error
	Update(ctx context.Context, fn func(context.Context, Tables) error) error
	UpdateOnce(ctx context.Context, operation string, once contract.Once, fn func(context.Context, Tables) (order.Order, error)) (order.Result, error)
	Join(ctx context.Context, fn func(context.Context, Tables) error) error
}

// Tables reads and writes the module's tables. The type sqlTables in package store implements it with SQL.
type Tables interface {
	Order(ctx context.Context, id string) (order.Order, error)
	// OrdersBefore returns up to limit orders, newest first. It filters by user, by status, and by an order ID that is less than
	// before. An empty argument turns its filter off.
	OrdersBefore(ctx context.Context, userID string, s order.Status, before string, limit int) ([]order.Order, error)
	// Insert adds an order. If the order's user is not in the table of customers, or is deleted, the transaction fails with
	// ErrNoCustomer.
	Insert(ctx context.Context, o order.Order) error
	// SaveStatus stores the order's Status, Version and UpdatedAt.
	SaveStatus(ctx context.Context, o order.Order) error

	Customer(ctx context.Context, userID string) (Customer, error)
	// MergeCustomer inserts or updates this module's copy of a user. It never lowers the version and never undoes a deletion.
	MergeCustomer(ctx context.Context, c Customer) error
	RemoveCustomer(ctx context.Context, userID string) error
}

// UserServiceClient is the part of user.Service that this module calls.
type UserServiceClient interface {
	Exists(ctx context.Context, req user.ExistsRequest) (user.ExistsReply, error)
}

// Publisher publishes the module's events. The module's outbox implements it.
type Publisher interface {
	// Publish adds an event to the transaction of ctx. Subscribers receive the event only if that transaction commits. The caller must
	// return any error, so that the transaction rolls back.
	Publish(ctx context.Context, f contract.Fact) error
}
