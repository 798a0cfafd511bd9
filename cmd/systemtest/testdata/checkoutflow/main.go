// Command checkoutflow is a shop whose checkout is a flow across the modules stock and payment. flow.go has the flow, and all that only
// tests need is in other files. The variable CHECKOUT_CHANGE selects a later release.
package main

import (
	"context"
	"net/http"
	"os"
	"testing/fstest"
	"time"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/systemtest/testdata/checkoutflow/payment"
	"holon/cmd/systemtest/testdata/checkoutflow/probe"
	"holon/cmd/systemtest/testdata/checkoutflow/stock"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/kernel"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
)

var migrations = fstest.MapFS{"00001_orders.sql": {Data: []byte(`-- +goose Up
CREATE TABLE orders (id text PRIMARY KEY, items bigint NOT NULL, cents bigint NOT NULL);`)}}

func main() {
	p := program.Program{Name: "holon", Modules: kernel.OpenAll(gatewayfx.Module(), stock.Module(), payment.Module(), selectedCheckout())}
	env := program.CommandEnvironment{Program: p, In: os.Stdin, Out: os.Stdout, Err: probe.Log{}, Env: os.Environ(), OwnsProcess: true}
	os.Exit(cli.Run(context.Background(), os.Args[1:], env))
}

func selectedCheckout() modules.Module {
	bare := modules.New(contract.Contract{Module: "checkout", Major: 1}, modules.Database(migrations))
	switch os.Getenv("CHECKOUT_CHANGE") {
	case "rename a step":
		return bare.With(newService, probe.Routes("/checkout/", newHandler),
			modules.Flow(Buy, buyWithRenamedStep, modules.Signal(payment.WasSettled, payment.WasSettled.Key)))
	case "remove the flow":
		return bare.With(probe.Routes("/checkout/", http.NotFoundHandler))
	}
	return Module().With(probe.Routes("/checkout/", newHandler))
}

// buyWithRenamedStep has "bill" for "charge". Its steps only tell the test that they were called.
func buyWithRenamedStep(r *steps.Run, o Order) error {
	report := func(_ context.Context, _ contract.Once, o Order) error {
		probe.Reach(o.ID, "changed step")
		return nil
	}
	if err := steps.Exec(r, "reserve", report, o, steps.Undo(report)); err != nil {
		return err
	}
	return steps.Exec(r, "bill", report, o, steps.Undo(report))
}

// newHandler places orders of 3 items for 500 cents, and shows their runs. The parameter deadline replaces that of the flow.
func newHandler(s *service) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /checkout/{order}", probe.JSON(func(r *http.Request) (any, error) {
		return Buy.State(r.Context(), s.runs, r.PathValue("order"))
	}))
	mux.Handle("POST /checkout/{order}", probe.JSON(func(r *http.Request) (_ any, err error) {
		o, hurried := Order{ID: r.PathValue("order"), Items: 3, Cents: 500}, Buy
		if r.FormValue("deadline") == "" {
			return o, s.Place(r.Context(), o)
		}
		if hurried.Deadline, err = time.ParseDuration(r.FormValue("deadline")); err != nil {
			return nil, err
		}
		return o, storage.Transact(r.Context(), s.db, func(ctx context.Context) error {
			_, err := hurried.Start(ctx, s.runs, o)
			return err
		})
	}))
	return mux
}
