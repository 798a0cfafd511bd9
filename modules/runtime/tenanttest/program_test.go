package tenanttest_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing/fstest"
	"time"

	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
)

var (
	tenant = contract.ContextValue[string]{Name: "tenant"}
	plan   = contract.ContextValue[int]{Name: "plan"}
)

// invoice is the payload of all events. No key has the tenant, which only a payment from outside must name.
type invoice struct {
	Number string
	Cents  int
	Payer  string
	// IsStuck makes a mail wait for longer than the test.
	IsStuck bool
}

func byNumber(i invoice) string { return i.Number }

func topicOf(name string) contract.Topic[invoice] {
	return contract.Topic[invoice]{Name: name, Schema: 1, Key: byNumber}
}

// operation is a request to either module.
type operation struct {
	Verb    string
	Invoice invoice
	Once    contract.Once
}

type outcome struct{ Text string }

var (
	issued  = topicOf("billing.issued")
	due     = topicOf("billing.due")
	mailed  = topicOf("billing.mailed")
	paid    = topicOf("billing.paid")
	collect = steps.Flow[invoice]{Name: "billing.collect", Key: byNumber}

	operate = contract.Method[operation, outcome]{Name: "billing.operate", Callers: []contract.Caller{contract.Gateway}}
	book    = contract.Method[operation, outcome]{Name: "ledger.book", Callers: []contract.Caller{contract.Gateway, "billing"}}
)

// Billing and Ledger are the clients of the two modules.
type (
	Billing interface {
		Operate(context.Context, operation) (outcome, error)
	}
	Ledger interface {
		Book(context.Context, operation) (outcome, error)
	}
	billingClient func(context.Context, operation) (outcome, error)
	ledgerClient  func(context.Context, operation) (outcome, error)
)

func (c billingClient) Operate(ctx context.Context, o operation) (outcome, error) { return c(ctx, o) }
func (c ledgerClient) Book(ctx context.Context, o operation) (outcome, error)     { return c(ctx, o) }

// program describes one build of the program.
type program struct {
	hasTenants, lacksTenantOf bool
	// checksAtCommit adds a trigger that only PostgreSQL has.
	checksAtCommit bool
	// feed is set by the start of the ledger module.
	feed *events.Feed[invoice]
}

func (p *program) modules() []modules.Module {
	billing := modules.New(contract.Contract{Module: "billing", Major: 1, Methods: []contract.Described{operate}, Topics: []contract.AnyTopic{issued, due, mailed, paid}},
		p.database("invoices", "number text, cents bigint, PRIMARY KEY (tenant, number)"), newTable, newBilling,
		modules.Serve(func(l rpc.Link) Billing { return billingClient(rpc.Bind(l, operate)) },
			func(b *billing) []rpc.Handler { return []rpc.Handler{rpc.Handle(operate, b.operate)} }),
		modules.Inbound(paid),
		modules.Flow(collect, (*billing).collect, modules.Signal(paid, byNumber)))
	ledger := modules.New(contract.Contract{Module: "ledger", Major: 1, Methods: []contract.Described{book}},
		p.database("lines", "id bigserial PRIMARY KEY, kind text, number text, cents bigint"), newTable, newLedger, modules.SharedCommits(),
		modules.Serve(func(l rpc.Link) Ledger { return ledgerClient(rpc.Bind(l, book)) },
			func(l *ledger) []rpc.Handler { return []rpc.Handler{rpc.Handle(book, l.book)} }),
		modules.On(issued, (*ledger).noteIssued), modules.On(due, (*ledger).noteDue), modules.Job(mailed, (*ledger).sendMail),
		modules.Feed(issued, due), fx.Invoke(func(f *events.Feed[invoice]) { p.feed = f }))
	if p.hasTenants {
		ledger = ledger.With(modules.Tenant(tenant))
	}
	if p.hasTenants && !p.lacksTenantOf {
		billing = billing.With(modules.TenantOf(paid, tenant, func(i invoice) string { return i.Payer }))
	}
	return []modules.Module{billing, ledger}
}

func (p *program) database(table, columns string) modules.Option {
	up := fmt.Sprintf("CREATE TABLE %s (tenant text NOT NULL DEFAULT 'alone', %s);", table, columns)
	if p.hasTenants {
		up = strings.Replace(up, "'alone'", "current_setting('app.tenant')", 1)
		up += fmt.Sprintf(`ALTER TABLE %[1]s ENABLE ROW LEVEL SECURITY; CREATE POLICY own_rows ON %[1]s USING (tenant = current_setting('app.tenant'));`, table)
	}
	file := "-- +holon portable\n-- +goose Up\n" + up + "\n"
	if p.checksAtCommit {
		file = "-- +goose Up\n" + up + fmt.Sprintf(checkAtCommit, table)
	}
	return modules.Database(fstest.MapFS{"1_table.sql": {Data: []byte(file)}})
}

// checkAtCommit fails a transaction whose deferred trigger runs as another tenant than the row's.
const checkAtCommit = `
	CREATE FUNCTION check_tenant() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN ASSERT NEW.tenant = ALL (SELECT tenant FROM %[1]s); RETURN NULL; END';
	CREATE CONSTRAINT TRIGGER check_tenant AFTER INSERT ON %[1]s INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION check_tenant();
`

// table runs statements, none of which has a filter for the tenant.
type table struct{ db *sql.DB }

func newTable(db *sql.DB) table { return table{db} }

func (t table) list(ctx context.Context, statement string, args ...any) (string, error) {
	rows, err := storage.Select(ctx, t.db, func(row *string) []any { return []any{row} }, statement, args...)
	return strings.Join(rows, "\n"), err
}

type billing struct {
	table
	outbox  *events.Outbox
	replies *idempotency.Store
	runs    *steps.Store
	ledger  Ledger
}

func newBilling(t table, o *events.Outbox, replies *idempotency.Store, runs *steps.Store, l Ledger) *billing {
	return &billing{t, o, replies, runs, l}
}

func (b *billing) operate(ctx context.Context, o operation) (outcome, error) {
	if o.Verb == "state" {
		state, err := collect.State(ctx, b.runs, o.Invoice.Number)
		return outcome{fmt.Sprintln(state.Key, state.Status, state.Error, len(state.Steps))}, err
	}
	result, replayed, err := idempotency.Do(ctx, b.replies, "billing."+o.Verb, o.Once, func(ctx context.Context) (outcome, error) {
		result, err := b.change(ctx, o.Verb, o.Invoice)
		return outcome{fmt.Sprint(result)}, err
	})
	return outcome{fmt.Sprint(result.Text, " ", replayed)}, err
}

func (b *billing) change(ctx context.Context, verb string, i invoice) (result any, err error) {
	switch verb {
	case "issue":
		total, err := b.list(ctx, `INSERT INTO invoices (number, cents) VALUES ($1, $2)
			ON CONFLICT (tenant, number) DO UPDATE SET cents = invoices.cents + excluded.cents RETURNING CAST(cents AS text)`, i.Number, i.Cents)
		return total, cmp.Or(err, b.outbox.Publish(ctx, issued.Fact(i)))
	case "delete":
		return b.list(ctx, `DELETE FROM invoices WHERE number = $1 RETURNING CAST(cents AS text)`, i.Number)
	case "list":
		return b.list(ctx, `SELECT number || ' ' || cents FROM invoices ORDER BY 1`)
	case "remind":
		return nil, b.outbox.PublishAt(ctx, time.Now().Add(time.Hour), due.Fact(i))
	case "do not remind":
		return b.outbox.Cancel(ctx, due, i.Number)
	case "mail":
		return nil, b.outbox.Publish(ctx, mailed.Fact(i))
	case "collect":
		return collect.Start(ctx, b.runs, i)
	default:
		return nil, collect.Cancel(ctx, b.runs, i.Number)
	}
}

func (b *billing) collect(r *steps.Run, i invoice) error {
	booking := func(kind string) func(context.Context, contract.Once, invoice) error {
		return func(ctx context.Context, once contract.Once, i invoice) error {
			_, err := b.ledger.Book(ctx, operation{Verb: kind, Invoice: i, Once: once})
			return err
		}
	}
	if err := steps.Exec(r, "charge", booking("charge"), i, steps.Undo(booking("refund"))); err != nil {
		return err
	}
	payment, err := steps.Await(r, paid, 24*time.Hour)
	if err != nil {
		return err
	}
	return steps.Exec(r, "ship", booking("ship"), payment, steps.Final())
}

type ledger struct {
	table
	replies *idempotency.Store
	// turnover adds up the issued cents of a transaction.
	turnover *storage.Tally[*int]
}

func newLedger(t table, replies *idempotency.Store) *ledger {
	l := &ledger{table: t, replies: replies}
	l.turnover = storage.NewTally(func() *int { return new(int) }, func(ctx context.Context, cents *int) error {
		return l.addLine(ctx, "turnover", invoice{Cents: *cents})
	})
	return l
}

func (l *ledger) addLine(ctx context.Context, kind string, i invoice) error {
	return storage.ExecOne(ctx, l.db, nil, `INSERT INTO lines (kind, number, cents) VALUES ($1, $2, $3)`, kind, i.Number, i.Cents)
}

func (l *ledger) book(ctx context.Context, o operation) (outcome, error) {
	if o.Verb == "list" { // the lines of one kind and number are in the order of their events
		lines, err := l.list(ctx, `SELECT kind || ' ' || number || ' ' || cents FROM lines WHERE kind <> 'turnover' ORDER BY kind, number, id`)
		turnover, sumErr := l.list(ctx, `SELECT 'turnover ' || coalesce(sum(cents), 0) FROM lines WHERE kind = 'turnover'`)
		return outcome{lines + "\n" + turnover}, cmp.Or(err, sumErr)
	}
	result, _, err := idempotency.Do(ctx, l.replies, "ledger."+o.Verb, o.Once, func(ctx context.Context) (outcome, error) {
		return outcome{}, l.addLine(ctx, o.Verb, o.Invoice)
	})
	return result, err
}

func (l *ledger) noteIssued(ctx context.Context, i invoice) error {
	cents, err := l.turnover.Within(ctx)
	if err != nil {
		return err
	}
	*cents += i.Cents
	return l.addLine(ctx, "issued", i)
}

func (l *ledger) noteDue(ctx context.Context, i invoice) error { return l.addLine(ctx, "due", i) }

func (l *ledger) sendMail(ctx context.Context, i invoice) error {
	if i.IsStuck {
		return events.RetryAfter(errors.New("the mailbox is full"), 20*time.Hour)
	}
	_, err := l.book(ctx, operation{Verb: "mail", Invoice: i, Once: contract.Once{Key: fmt.Sprint(i.Number, i.Cents)}})
	return err
}
