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

// orderSubscriber declares limits, so its events are jobs: each replica works on four at once.
var orderSubscriber = contract.Subscriber{
	Name: "invoice.orders", Topics: []contract.AnyTopic{order.WasCreated},
	Concurrency: 4, Timeout: 5 * time.Minute,
}

//go:embed migrations
var migrations embed.FS

func main() {
	invoice := modules.Module{
		Name: "invoice", About: "an invoice for each order",
		Contract:    contract.Contract{Module: "invoice", Major: 1},
		Subscribers: []contract.Subscriber{orderSubscriber},
		Offer: fx.Options(
			modules.Storage(func() (fs.FS, error) { return fs.Sub(migrations, "migrations") }),
			modules.Subscriptions(func(s *invoiceStore) []events.Subscription {
				return []events.Subscription{events.Subscribe(orderSubscriber, events.OnPrepared(order.WasCreated, renderInvoice, s.insertInvoice))}
			}),
			fx.Provide(fx.Private, newInvoiceStore)),
	}
	os.Exit(cmd.Program{
		Name:    "holon",
		Modules: []modules.Module{gatewayfx.Module(), registryfx.Module(), userfx.Module(), orderfx.Module(), invoice},
	}.Main())
}

type invoiceStore struct {
	db      *sql.DB
	written prometheus.Counter
}

func newInvoiceStore(db *storage.DB, metrics prometheus.Registerer) (*invoiceStore, error) {
	s := &invoiceStore{
		db:      storage.SQL(db),
		written: prometheus.NewCounter(prometheus.CounterOpts{Name: "invoice_written_total", Help: "Invoices that were committed."}),
	}
	return s, metrics.Register(s.written)
}

// renderInvoice waits where your module would do its slow work: a second for each piece that was ordered.
func renderInvoice(ctx context.Context, o order.Order) error {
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

// insertInvoice runs in a transaction, which may be rolled back and run again. So it counts only after the commit.
func (s *invoiceStore) insertInvoice(ctx context.Context, o order.Order) error {
	if _, err := s.db.ExecContext(ctx, "INSERT INTO invoices (order_id, total) VALUES ($1, $2)", o.ID, o.Total); err != nil {
		return err
	}
	return storage.AfterCommit(ctx, s.written.Inc)
}
