// Command invoices is holon with one more module, invoice. The module shows how replicas share slow jobs, and how a module exports its own
// metric.
package main

import (
	"context"
	"database/sql"
	"embed"
	"fmt"
	"os"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/order"
	"holon/modules/order/orderfx"
	"holon/modules/registry/registryfx"
	"holon/modules/storage"
	"holon/modules/user/userfx"
	"holon/transport/contract"
)

//go:embed migrations
var migrations embed.FS

func main() {
	invoice := modules.New(contract.Contract{Module: "invoice", Major: 1}, newInvoiceStore,
		modules.About("an invoice for each order"),
		modules.Database(migrations),
		// All replicas share the jobs, and each runs up to four at once. An invoice is saved after it has been rendered.
		modules.Subscribe(contract.Subscriber{Name: "invoice.orders", Concurrency: 4, Timeout: 5 * time.Minute},
			modules.Job(order.WasCreated, renderInvoice),
			modules.On(order.WasCreated, (*invoiceStore).insertInvoice)))
	os.Exit(cmd.Program{
		Name:    "holon",
		Modules: []modules.Module{gatewayfx.Module(), registryfx.Module(), userfx.Module(), orderfx.Module(), invoice},
	}.Main())
}

// invoiceStore saves invoices, and counts them in a metric.
type invoiceStore struct {
	db      *sql.DB
	written prometheus.Counter
}

func newInvoiceStore(db *sql.DB, metrics prometheus.Registerer) (*invoiceStore, error) {
	s := &invoiceStore{
		db:      db,
		written: prometheus.NewCounter(prometheus.CounterOpts{Name: "invoice_written_total", Help: "Invoices that were committed."}),
	}
	return s, metrics.Register(s.written)
}

// renderInvoice stands in for a module's slow work. It waits one second for each unit in the order.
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

// insertInvoice saves the invoice of an order. It runs in a transaction that may be rolled back and retried, so the metric is incremented
// only after the commit.
func (s *invoiceStore) insertInvoice(ctx context.Context, o order.Order) error {
	if _, err := s.db.ExecContext(ctx, "INSERT INTO invoices (order_id, total) VALUES ($1, $2)", o.ID, o.Total); err != nil {
		return err
	}
	return storage.AfterCommit(ctx, s.written.Inc)
}
