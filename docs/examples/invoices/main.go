// Command program is holon with one more module, invoice. It is an example of slow jobs that get faster with replicas, and of a
// module that exports a metric of its own.
package main

import (
	"context"
	"database/sql"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order"
	"holon/modules/order/orderfx"
	"holon/modules/registry/registryfx"
	"holon/modules/storage"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
)

// orders declares limits, so its events are jobs: each replica works on four at once.
var orders = contract.Subscriber{
	Name: "invoice.orders", Topics: []contract.AnyTopic{order.WasCreated},
	Concurrency: 4, Timeout: 5 * time.Minute,
}

//go:embed migrations
var migrations embed.FS

func main() {
	invoice := modules.Module{
		Name: "invoice", About: "an invoice for each order",
		Contract:    contract.Contract{Module: "invoice", Major: 1},
		Subscribers: []contract.Subscriber{orders},
		Offer: fx.Options(
			modules.Storage(func() (fs.FS, error) { return fs.Sub(migrations, "migrations") }),
			modules.Subscriptions(func(i *invoices) []events.Subscription {
				return []events.Subscription{events.Subscribe(orders, events.OnPrepared(order.WasCreated, render, i.record))}
			}),
			fx.Provide(fx.Private, newInvoices)),
	}
	os.Exit(cmd.Program{
		Name:    "holon",
		Modules: []modules.Module{gatewayfx.Module(), registryfx.Module(), userfx.Module(), orderfx.Module(), invoice},
	}.Main())
}

type invoices struct {
	db      *sql.DB
	written prometheus.Counter
}

func newInvoices(db *storage.DB, metrics prometheus.Registerer) (*invoices, error) {
	i := &invoices{
		db:      storage.SQL(db),
		written: prometheus.NewCounter(prometheus.CounterOpts{Name: "invoice_written_total", Help: "Invoices that were committed."}),
	}
	return i, metrics.Register(i.written)
}

// render waits where your module would do its slow work: a second for each piece that was ordered.
func render(ctx context.Context, o order.Order) error {
	if o.Currency != "EUR" {
		return fmt.Errorf("no tax rate for %s", o.Currency)
	}
	for _, item := range o.Items {
		for range item.Quantity {
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// record runs in a transaction, which may be rolled back and run again. So it counts only after the commit.
func (i *invoices) record(ctx context.Context, o order.Order) error {
	if _, err := i.db.ExecContext(ctx, "INSERT INTO invoices (order_id, total) VALUES ($1, $2)", o.ID, o.Total); err != nil {
		return err
	}
	return storage.AfterCommit(ctx, i.written.Inc)
}
