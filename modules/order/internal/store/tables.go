package store

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"holon/modules/order"
	"holon/modules/order/internal/core"
	"holon/modules/order/internal/store/db"
	"holon/modules/storage"
)

// sqlTables implements core.Tables with the generated queries. Times are stored as microseconds since 1970.
type sqlTables struct {
	// oneRow has the same queries as q, but runs them through execOne.
	q, oneRow *db.Queries
}

// execOne runs generated statements with storage.ExecOne, so that many orders share their round trips to PostgreSQL.
type execOne struct{ *sql.DB }

func (e execOne) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	return nil, storage.ExecOne(ctx, e.DB, core.ErrNoCustomer, query, args...)
}

// aboveAllIDs sorts after every order ID. It is the starting point for the first page of a list in descending order.
const aboveAllIDs = "~"

func (r sqlTables) Order(ctx context.Context, id string) (order.Order, error) {
	row, err := r.q.Order(ctx, id)
	if err != nil {
		return order.Order{}, translateNoRowsError(err)
	}
	return orderFromRow(row)
}

func (r sqlTables) OrdersBefore(ctx context.Context, userID string, wantStatus order.Status, before string, limit int) ([]order.Order, error) {
	before = cmp.Or(before, aboveAllIDs)
	var list []db.Order
	var err error
	n := int32(limit)
	switch {
	case userID != "" && wantStatus != "":
		list, err = r.q.OrdersOfUserInStatusBefore(ctx, db.OrdersOfUserInStatusBeforeParams{
			UserID: userID, Status: string(wantStatus), ID: before, Limit: n})
	case userID != "":
		list, err = r.q.OrdersOfUserBefore(ctx, db.OrdersOfUserBeforeParams{UserID: userID, ID: before, Limit: n})
	case wantStatus != "":
		list, err = r.q.OrdersInStatusBefore(ctx, db.OrdersInStatusBeforeParams{Status: string(wantStatus), ID: before, Limit: n})
	default:
		list, err = r.q.OrdersBefore(ctx, db.OrdersBeforeParams{ID: before, Limit: n})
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

func (r sqlTables) Insert(ctx context.Context, o order.Order) error {
	items, err := json.Marshal(o.Items)
	if err != nil {
		return fmt.Errorf("encode the items of order %s: %w", o.ID, err)
	}
	return r.oneRow.InsertOrder(ctx, db.InsertOrderParams{
		ID: o.ID, UserID: o.UserID, Status: string(o.Status), Currency: o.Currency, Items: string(items),
		Total: o.Total, Version: o.Version, CreatedAt: o.CreatedAt.UnixMicro(), UpdatedAt: o.UpdatedAt.UnixMicro(),
	})
}

func (r sqlTables) SaveStatus(ctx context.Context, o order.Order) error {
	return r.q.SaveOrder(ctx, db.SaveOrderParams{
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

func (r sqlTables) Customer(ctx context.Context, userID string) (core.Customer, error) {
	row, err := r.q.Customer(ctx, userID)
	return core.Customer(row), translateNoRowsError(err)
}

func (r sqlTables) MergeCustomer(ctx context.Context, c core.Customer) error {
	return r.oneRow.MergeCustomer(ctx, db.MergeCustomerParams(c))
}

func (r sqlTables) RemoveCustomer(ctx context.Context, userID string) error {
	return r.q.RemoveCustomer(ctx, userID)
}

// translateNoRowsError turns sql.ErrNoRows into core.ErrNotFound.
func translateNoRowsError(err error) error {
	if errors.Is(err, sql.ErrNoRows) {
		return core.ErrNotFound
	}
	return err
}
