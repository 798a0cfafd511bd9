// Package store reads and writes the module's tables, for SQLite and PostgreSQL. It holds no rules, and is internal to the
// order module. The SQL is in the folders migrations and queries, from which sqlc generates package db.
//
// Both engines accept the same SQL, so times are stored as microseconds in a bigint. Orders are indexed by status, and stored responses
// (the table answers) by age, so that lists and the clean-up do not read whole tables. These indexes cost a few percent of an order's CPU
// time.
package store

import (
	"cmp"
	"context"
	"database/sql"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"holon/modules/order"
	"holon/modules/order/internal/store/db"
	"holon/modules/storage"
	"holon/transport/status"
)

// Migrations holds the module's goose migrations.
//
//go:embed migrations
var Migrations embed.FS

var (
	// ErrNoOrder is the error for an order that does not exist.
	ErrNoOrder = status.New(status.NotFound, "order_not_found", "no such order")
	// ErrNoCustomer is the error for a user who is not in the table of customers yet. Insert also uses it for a deleted user.
	ErrNoCustomer = errors.New("the user is not a customer")
)

// Store runs the generated queries. Its methods join the transaction of their context, if there is one.
type Store struct {
	// oneRow has the same queries as q, but runs them with storage.ExecOne, so that many orders share their round trips to PostgreSQL.
	q, oneRow *db.Queries
	sqlDB     *sql.DB
}

// New returns the module's store. It runs no query, because the database is opened later.
func New(sqlDB *sql.DB) *Store {
	return &Store{q: db.New(sqlDB), oneRow: db.New(storage.OneRow(sqlDB, ErrNoCustomer)), sqlDB: sqlDB}
}

// aboveAllIDs sorts after every order ID. It is the starting point for the first page of a list in descending order.
const aboveAllIDs = "~"

// Order returns an order, or ErrNoOrder.
func (s *Store) Order(ctx context.Context, id string) (order.Order, error) {
	row, err := s.q.Order(ctx, id)
	if errors.Is(err, sql.ErrNoRows) {
		return order.Order{}, ErrNoOrder
	}
	if err != nil {
		return order.Order{}, err
	}
	return orderFromRow(row)
}

// OrdersBefore returns up to limit orders, newest first. It filters by user, by status, and by an order ID that is less than
// before. An empty argument turns its filter off.
func (s *Store) OrdersBefore(ctx context.Context, userID string, wantStatus order.Status, before string, limit int) ([]order.Order, error) {
	before = cmp.Or(before, aboveAllIDs)
	var list []db.Order
	var err error
	n := int32(limit)
	switch {
	case userID != "" && wantStatus != "":
		list, err = s.q.OrdersOfUserInStatusBefore(ctx, db.OrdersOfUserInStatusBeforeParams{
			UserID: userID, Status: string(wantStatus), ID: before, Limit: n})
	case userID != "":
		list, err = s.q.OrdersOfUserBefore(ctx, db.OrdersOfUserBeforeParams{UserID: userID, ID: before, Limit: n})
	case wantStatus != "":
		list, err = s.q.OrdersInStatusBefore(ctx, db.OrdersInStatusBeforeParams{Status: string(wantStatus), ID: before, Limit: n})
	default:
		list, err = s.q.OrdersBefore(ctx, db.OrdersBeforeParams{ID: before, Limit: n})
	}
	if err != nil {
		return nil, err
	}
	out := make([]order.Order, len(list))
	for i, row := range list {
		if out[i], err = orderFromRow(row); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Insert adds an order. If the order's user is not in the table of customers, or is deleted, the transaction fails with ErrNoCustomer.
func (s *Store) Insert(ctx context.Context, o order.Order) error {
	items, err := json.Marshal(o.Items)
	if err != nil {
		return fmt.Errorf("encode the items of order %s: %w", o.ID, err)
	}
	return s.oneRow.InsertOrder(ctx, db.InsertOrderParams{
		ID: o.ID, UserID: o.UserID, Status: string(o.Status), Currency: o.Currency, Items: string(items),
		Total: o.Total, Version: o.Version, CreatedAt: o.CreatedAt.UnixMicro(), UpdatedAt: o.UpdatedAt.UnixMicro(),
	})
}

// SaveStatus stores the order's Status, Version and UpdatedAt.
func (s *Store) SaveStatus(ctx context.Context, o order.Order) error {
	return s.q.SaveOrder(ctx, db.SaveOrderParams{
		ID: o.ID, Status: string(o.Status), Version: o.Version, UpdatedAt: o.UpdatedAt.UnixMicro(),
	})
}

func orderFromRow(row db.Order) (order.Order, error) {
	o := order.Order{
		ID: row.ID, UserID: row.UserID, Status: order.Status(row.Status), Currency: row.Currency, Total: row.Total,
		Version: row.Version, CreatedAt: time.UnixMicro(row.CreatedAt).UTC(), UpdatedAt: time.UnixMicro(row.UpdatedAt).UTC(),
	}
	if err := json.Unmarshal([]byte(row.Items), &o.Items); err != nil {
		return order.Order{}, fmt.Errorf("decode the items of order %s: %w", o.ID, err)
	}
	return o, nil
}

// Customer is the order module's copy of a user. It lets the user place orders while the user module is down.
//
// The copy normally comes from the user module's events. A copy that comes from a call of user.Exists has Version 0. The copy of a
// deleted user is kept, so that the deletion cannot be undone.
type Customer struct {
	UserID  string
	Version int64
	Deleted bool
}

// Customer returns this module's copy of a user, or ErrNoCustomer.
func (s *Store) Customer(ctx context.Context, userID string) (Customer, error) {
	row, err := s.q.Customer(ctx, userID)
	if errors.Is(err, sql.ErrNoRows) {
		return Customer{}, ErrNoCustomer
	}
	return Customer(row), err
}

// KnownUsers returns those of the given users who are customers or have orders; after a restore, orders may be all that is left. The query
// is not among sqlc's, because SQLite and PostgreSQL have no common way to pass a list.
func (s *Store) KnownUsers(ctx context.Context, userIDs []string) ([]string, error) {
	list := []byte("NULL")
	args := make([]any, len(userIDs))
	for i, id := range userIDs {
		list = fmt.Appendf(list, ", $%d", i+1)
		args[i] = id
	}
	var found sql.NullString
	err := s.sqlDB.QueryRowContext(ctx, fmt.Sprintf(`SELECT string_agg(user_id, ' ') FROM (
SELECT user_id FROM customers WHERE user_id IN (%s) UNION SELECT user_id FROM orders WHERE user_id IN (%[1]s)) known`, list), args...).Scan(&found)
	return strings.Fields(found.String), err
}

// MergeCustomer inserts or updates this module's copy of a user. It never lowers the version and never undoes a deletion.
func (s *Store) MergeCustomer(ctx context.Context, c Customer) error {
	return s.oneRow.MergeCustomer(ctx, db.MergeCustomerParams(c))
}

// RemoveCustomer removes this module's copy of a user, if there is one.
func (s *Store) RemoveCustomer(ctx context.Context, userID string) error {
	return s.q.RemoveCustomer(ctx, userID)
}
