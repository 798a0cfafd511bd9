// Package payment charges and refunds orders. Each effect adds to a counter, so only its idempotency key keeps it from counting twice.
package payment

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
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/status"
)

// Request names an order. Only Charge reads Cents.
type Request struct {
	Once  contract.Once `json:"once"`
	Order string        `json:"order"`
	Cents int           `json:"cents"`
}

// Client calls the module. Refund succeeds without a charge, and makes a later Charge fail.
type Client struct {
	Charge, Refund func(context.Context, Request) (struct{}, error)
}

// Settlement is the bank's decision on a charge.
type Settlement struct {
	Order string `json:"order"`
	Paid  bool   `json:"paid"`
}

// WasSettled is published when the bank has decided.
var WasSettled = contract.Topic[Settlement]{Name: "payment.settled", Schema: 1, Key: func(s Settlement) string { return s.Order }}

func method(verb string) contract.Method[Request, struct{}] {
	return contract.Method[Request, struct{}]{Name: "payment." + verb, Callers: []contract.Caller{"checkout"}}
}

var migrations = fstest.MapFS{"00001_money.sql": {Data: []byte(`-- +goose Up
CREATE TABLE payments (id text PRIMARY KEY, charged bigint DEFAULT 0, refunded bigint DEFAULT 0, closed bigint DEFAULT 0);`)}}

// Module declares the module.
func Module() modules.Module {
	charge, refund := method("charge"), method("refund")
	newClient := func(l rpc.Link) Client { return Client{rpc.Bind(l, charge), rpc.Bind(l, refund)} }
	c := contract.Contract{Module: "payment", Major: 1, Methods: []contract.Described{charge, refund}, Topics: []contract.AnyTopic{WasSettled}}
	return modules.New(c, modules.Database(migrations), modules.Serve(newClient, newMethods), probe.Routes("/payment/", newHandler))
}

func newMethods(db *sql.DB, replies *idempotency.Store) []rpc.Handler {
	handle := func(verb, update string) rpc.Handler {
		refusal := status.New(status.Conflict, "refused", "cannot %s this order", verb)
		statement := `INSERT INTO payments (id, charged, closed) VALUES ($1, $2, $3) ON CONFLICT (id) DO UPDATE SET ` + update
		return rpc.Handle(method(verb), func(ctx context.Context, r Request) (struct{}, error) {
			return struct{}{}, probe.Around(ctx, r.Order, verb, func(ctx context.Context) error {
				_, _, err := idempotency.Do(ctx, replies, "payment."+verb, r.Once, func(ctx context.Context) (struct{}, error) {
					return struct{}{}, storage.ExecOne(ctx, db, refusal, statement, r.Order, r.Cents, map[string]int{"refund": 1}[verb])
				})
				return err
			})
		})
	}
	return []rpc.Handler{
		handle("charge", `charged = payments.charged + $2 WHERE payments.closed = 0`),
		handle("refund", `refunded = payments.refunded + payments.charged, closed = 1`),
	}
}

// newHandler shows the counters of an order, and takes the bank's decision.
func newHandler(db *sql.DB, outbox *events.Outbox) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /payment/{order}", probe.JSON(func(r *http.Request) (any, error) {
		const query = `SELECT coalesce(max(charged), 0), coalesce(max(refunded), 0) FROM payments WHERE id = $1`
		var c struct{ Charged, Refunded int }
		return &c, db.QueryRowContext(r.Context(), query, r.PathValue("order")).Scan(&c.Charged, &c.Refunded)
	}))
	mux.Handle("POST /payment/{order}", probe.JSON(func(r *http.Request) (any, error) {
		s := Settlement{r.PathValue("order"), r.FormValue("paid") == "true"}
		return s, storage.Transact(r.Context(), db, func(ctx context.Context) error { return outbox.Publish(ctx, WasSettled.Fact(s)) })
	}))
	return mux
}
