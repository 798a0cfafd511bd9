// Command ledger is the holon program that BenchmarkHandler builds and measures. Its event handler is as simple as possible: it reads
// a row, and then updates the row. The module uses none of the features that make handlers faster, such as storage.Tally or ExecOne.
package main

import (
	"context"
	"embed"
	"encoding/json"
	"net/http"
	"os"

	"github.com/prometheus/client_golang/prometheus"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"
)

type payment struct {
	ID      string `json:"id"`
	Account int64  `json:"account"`
	Amount  int64  `json:"amount"`
}

// paidTopic uses the payment's ID as the key. Events that change the same account therefore have different keys, so holon cannot
// tell that they conflict, and may handle them concurrently.
var paidTopic = contract.Topic[payment]{Name: "ledger.paid", Schema: 1,
	Key: func(p payment) string { return p.ID }, Version: func(payment) int64 { return 1 }}

//go:embed migrations
var migrations embed.FS

func main() {
	m := modules.New(contract.Contract{Module: "ledger", Major: 1, Topics: []contract.AnyTopic{paidTopic}}, newLedger,
		modules.Handler(modules.HTTP{Prefix: "/payments/", Access: web.Public, Handler: newHandler}), modules.Database(migrations),
		modules.Subscribe(contract.Subscriber{Name: "ledger.balances"}, modules.On(paidTopic, (*ledger).applyPayment)))
	os.Exit(cmd.Main(gatewayfx.Module(), m))
}

// ledger keeps the balance of each account.
type ledger struct {
	store       *moduledb.Queries[sqlconn.DBTX]
	handlerRuns prometheus.Counter
}

func newLedger(db *moduledb.DB, metrics prometheus.Registerer) (*ledger, error) {
	l := &ledger{
		store:       moduledb.Bind(db, func(_ context.Context, sql sqlconn.DBTX) (sqlconn.DBTX, error) { return sql, nil }),
		handlerRuns: prometheus.NewCounter(prometheus.CounterOpts{Name: "ledger_handler_runs_total", Help: "Runs of the handler, also those that were rolled back."}),
	}
	return l, metrics.Register(l.handlerRuns)
}

// applyPayment is the event handler. It adds the payment to the account's balance.
func (l *ledger) applyPayment(ctx context.Context, p payment) error {
	l.handlerRuns.Inc()
	sql, err := l.store.Within(ctx)
	if err != nil {
		return err
	}
	var balance int64
	if err := sql.QueryRowContext(ctx, "SELECT balance FROM balances WHERE account = $1", p.Account).Scan(&balance); err != nil {
		return err
	}
	_, err = sql.ExecContext(ctx, "UPDATE balances SET balance = $2 WHERE account = $1", p.Account, balance+p.Amount)
	return err
}

// newHandler returns an HTTP handler that publishes an event for each payment in the request, all in one transaction.
func newHandler(l *ledger, outbox *events.Outbox) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var payments []payment
		if err := json.NewDecoder(r.Body).Decode(&payments); err != nil {
			web.WriteProblem(w, r, status.New(status.Invalid, "", "send a JSON list of payments"))
			return
		}
		err := l.store.Write(r.Context(), func(ctx context.Context, _ sqlconn.DBTX) error {
			for _, p := range payments {
				if err := outbox.Publish(ctx, paidTopic.Fact(p)); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			web.WriteProblem(w, r, err)
		}
	})
}
