package core

import (
	"context"
	"errors"
)

// The operations on the module's tables return these errors, in addition to failures of the database.
var (
	// ErrNotFound means that the row does not exist.
	ErrNotFound = errors.New("not found")
	// ErrEmailTaken means that another account has the address.
	ErrEmailTaken = errors.New("email taken")
	// ErrKeyNameTaken means that the account already has an API key with this name.
	ErrKeyNameTaken = errors.New("name of an API key taken")
)

// Store runs functions on the module's database. Each function receives an R, such as AccountTables or OrderRows, with which it reads
// and writes the tables that it needs.
//
// Package store implements Store by embedding the adapter moduledb.Rows. A call of Update goes through moduledb.Rows.Update to
// moduledb.Queries.Write, which runs the transaction.
//
// Despite its name, moduledb.Rows is unrelated to this package's interfaces such as OrderRows. Those interfaces list the operations on
// a table, and package store implements them with SQL.
type Store[R any] interface {
	// View runs a function that only reads. There is no transaction around its queries.
	View(ctx context.Context, fn func(context.Context, R) error) error
	// Update runs fn in a transaction. The changes are stored only if both fn and Update return nil.
	Update(ctx context.Context, fn func(context.Context, R) error) error
	// Join runs fn in the transaction that ctx belongs to. The caller must return any error, so that the transaction rolls back.
	Join(ctx context.Context, fn func(context.Context, R) error) error
	// UpdateToFreeSpace runs fn in a transaction, like Update, but still works when the disk is nearly full. fn must not add more data
	// than it removes.
	UpdateToFreeSpace(ctx context.Context, fn func(context.Context, R) error) error
}

// Stores has one Store for each group of tables that is used together. All of them work on the same database.
type Stores struct {
	Accounts    Store[AccountTables]
	Imports     Store[ImportRows]
	APIKeys     Store[APIKeyTables]
	SigningKeys Store[SigningKeyRows]
	Revocations Store[RevocationRows]
	Orders      Store[OrderRows]
	Attempts    Store[AttemptRows]
}

// AccountTables are the tables that a sign-in or a change of an account uses in one transaction. A new password, for example,
// saves the account, removes its sessions and revokes their tokens.
type AccountTables struct {
	Accounts    AccountRows
	Sessions    SessionRows
	Revocations RevocationRows
	SigningKeys SigningKeyRows
	Tickets     TicketRows
}

// APIKeyTables are the tables that are needed to create, check, list and revoke API keys.
type APIKeyTables struct {
	Accounts    AccountReader
	APIKeys     APIKeyRows
	Revocations RevocationRows
}
