// Package stock reserves and ships items. Each effect adds to a counter, so only its idempotency key keeps it from counting twice.
package stock

import (
	"context"
	"database/sql"
	"net/http"
	"testing/fstest"

	"holon/cmd/systemtest/testdata/checkoutflow/probe"
	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/status"
)

// Request names an order. Only Reserve reads Items.
type Request struct {
	Once  contract.Once `json:"once"`
	Order string        `json:"order"`
	Items int           `json:"items"`
}

// Client calls the module. Release succeeds without a reservation, and makes a later Reserve fail. Ship refuses an order whose ID begins
// with "refused".
type Client struct {
	Reserve, Release, Ship func(context.Context, Request) (struct{}, error)
}

func method(verb string) contract.Method[Request, struct{}] {
	return contract.Method[Request, struct{}]{Name: "stock." + verb, Callers: []contract.Caller{"checkout"}}
}

var migrations = fstest.MapFS{"00001_items.sql": {Data: []byte(`-- +goose Up
CREATE TABLE items (id text PRIMARY KEY, reserved bigint DEFAULT 0, released bigint DEFAULT 0, shipped bigint DEFAULT 0, closed bigint DEFAULT 0);`)}}

// Module declares the module.
func Module() modules.Module {
	reserve, release, ship := method("reserve"), method("release"), method("ship")
	newClient := func(l rpc.Link) Client {
		return Client{rpc.Bind(l, reserve), rpc.Bind(l, release), rpc.Bind(l, ship)}
	}
	return modules.New(contract.Contract{Module: "stock", Major: 1, Methods: []contract.Described{reserve, release, ship}},
		modules.Database(migrations), modules.Serve(newClient, newMethods), probe.Routes("/stock/", newHandler))
}

func newMethods(db *sql.DB, replies *idempotency.Store) []rpc.Handler {
	handle := func(verb, update string) rpc.Handler {
		refusal := status.New(status.Conflict, "refused", "cannot %s this order", verb)
		statement := `INSERT INTO items (id, reserved, closed) VALUES ($1, $2, $3) ON CONFLICT (id) DO UPDATE SET ` + update
		return rpc.Handle(method(verb), func(ctx context.Context, r Request) (struct{}, error) {
			return struct{}{}, probe.Around(ctx, r.Order, verb, func(ctx context.Context) error {
				_, _, err := idempotency.Do(ctx, replies, "stock."+verb, r.Once, func(ctx context.Context) (struct{}, error) {
					return struct{}{}, storage.ExecOne(ctx, db, refusal, statement, r.Order, r.Items, map[string]int{"release": 1}[verb])
				})
				return err
			})
		})
	}
	return []rpc.Handler{
		handle("reserve", `reserved = items.reserved + $2 WHERE items.closed = 0`),
		handle("release", `released = items.released + items.reserved, closed = 1`),
		handle("ship", `shipped = items.shipped + items.reserved WHERE items.id NOT LIKE 'refused%'`),
	}
}

// newHandler shows the counters of an order.
func newHandler(db *sql.DB) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /stock/{order}", probe.JSON(func(r *http.Request) (any, error) {
		const query = `SELECT coalesce(max(reserved), 0), coalesce(max(released), 0), coalesce(max(shipped), 0) FROM items WHERE id = $1`
		var c struct{ Reserved, Released, Shipped int }
		return &c, db.QueryRowContext(r.Context(), query, r.PathValue("order")).Scan(&c.Reserved, &c.Released, &c.Shipped)
	}))
	return mux
}
