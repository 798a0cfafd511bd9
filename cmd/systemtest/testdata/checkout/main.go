// Command checkout is a program whose work goes on after the response: in a job, after a timer and after a webhook. Its bank fails
// every refund.
package main

import (
	"context"
	"database/sql"
	"errors"
	"net/http"
	"os"
	"testing/fstest"
	"time"

	"holon/cmd"
	"holon/modules"
	"holon/modules/broker"
	"holon/modules/broker/webhook"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/web"
)

func main() {
	all := []modules.Module{gatewayfx.Module(), cartModule(), bankModule()}
	os.Exit(cmd.Program{Name: "checkout", Modules: all, Brokers: []broker.Kind{webhook.Kind()}}.Main())
}

type order struct {
	ID   string `json:"id"`
	Note string `json:"note,omitempty"`
}

func orderID(o order) string { return o.ID }

var (
	wasPlaced   = contract.Topic[order]{Name: "cart.placed", Schema: 1, Key: orderID}
	hasExpired  = contract.Topic[order]{Name: "cart.expired", Schema: 1, Key: orderID}
	wasDisputed = contract.Topic[order]{Name: "cart.disputed", Schema: 1, Key: orderID}

	charge = contract.Method[order, order]{Name: "bank.charge", Callers: []contract.Caller{"cart"}}
	refund = contract.Method[order, order]{Name: "bank.refund", Callers: []contract.Caller{"cart"}}

	migrations = fstest.MapFS{"00001_orders.sql": {Data: []byte("-- +goose Up\nCREATE TABLE orders (id text PRIMARY KEY);\n")}}
)

func cartModule() modules.Module {
	return modules.New(contract.Contract{Module: "cart", Major: 1, Topics: []contract.AnyTopic{wasPlaced, hasExpired, wasDisputed}},
		modules.Handler(modules.HTTP{Version: "1.0.0", Prefix: "/orders/", Access: web.Public, Handler: newHandler}),
		modules.Database(migrations), modules.Inbound(wasDisputed),
		modules.Job(wasPlaced, func(ctx context.Context, o order, bank bankClient) error {
			_, err := bank.charge(ctx, o)
			return err
		}),
		modules.On(hasExpired, func(ctx context.Context, o order, db *sql.DB) error {
			_, err := db.ExecContext(ctx, "SELECT id FROM orders WHERE id = $1", o.ID)
			return err
		}),
		modules.Job(wasDisputed, func(ctx context.Context, o order, bank bankClient) error {
			_, err := bank.refund(ctx, o)
			return err
		}))
}

// newHandler places an order once for each ID. The order expires after a second.
func newHandler(db *sql.DB, outbox *events.Outbox, replies *idempotency.Store) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders/{id}", func(w http.ResponseWriter, r *http.Request) {
		o := order{ID: r.PathValue("id"), Note: r.FormValue("note")}
		_, _, err := idempotency.Do(r.Context(), replies, "cart.place", contract.Once{Key: o.ID}, func(ctx context.Context) (order, error) {
			if _, err := db.ExecContext(ctx, "INSERT INTO orders VALUES ($1)", o.ID); err != nil {
				return o, err
			}
			if err := outbox.Publish(ctx, wasPlaced.Fact(o)); err != nil {
				return o, err
			}
			return o, outbox.PublishAt(ctx, time.Now().Add(time.Second), hasExpired.Fact(o))
		})
		if err != nil {
			web.WriteProblem(w, r, err)
		}
	})
	return mux
}

type bankClient struct {
	charge, refund func(context.Context, order) (order, error)
}

func bankModule() modules.Module {
	return modules.New(contract.Contract{Module: "bank", Major: 1, Methods: []contract.Described{charge, refund}}, modules.Serve(
		func(l rpc.Link) bankClient {
			return bankClient{rpc.Bind(l, charge), rpc.Bind(l, refund)}
		},
		func() []rpc.Handler {
			return []rpc.Handler{
				rpc.Handle(charge, func(_ context.Context, o order) (order, error) { return o, nil }),
				rpc.Handle(refund, func(_ context.Context, o order) (order, error) { return o, errors.New("the account is closed") }),
			}
		}))
}
