// Package loans is a program in which clients, a job and a schedule all pay through the module bank, each with an idempotency key. It
// also builds with release 0.6.
package loans

import (
	"context"
	"crypto/rand"
	"database/sql"
	"net/http"
	"os"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/mail"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/schedule"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/status"
	"holon/transport/web"
)

const (
	// TenantsVariable declares tenants. All work is for the tenant north.
	TenantsVariable = "LOANS_TENANTS"
	// Fee is the name of the schedule, and its idempotency key.
	Fee = "loan.fee"
)

// Payment is the same for every caller, so that only its set of keys tells a client's from a job's.
type Payment struct {
	Cents int           `json:"cents"`
	Once  contract.Once `json:"once"`
}

type (
	payer      func(context.Context, Payment) (string, error)
	loanClient func(ctx context.Context, key string) (string, error)
)

var (
	tenant = contract.ContextValue[string]{Name: "tenant"}
	pay    = contract.Method[Payment, string]{Name: "bank.pay", Callers: []contract.Caller{contract.Gateway, "loan"}}
	// grant starts a job that pays with the given key, unless that is Fee. It returns the next result of a job or of the schedule.
	grant      = contract.Method[string, string]{Name: "loan.grant", Callers: []contract.Caller{contract.Gateway}}
	wasGranted = contract.Topic[Payment]{Name: "loan.granted", Schema: 1, Key: func(p Payment) string { return p.Once.Key }}
)

// Main runs the program.
func Main(version string) int {
	bank := modules.New(contract.Contract{Module: "bank", Major: 1, Methods: []contract.Described{pay}},
		modules.Database(nil), modules.Routes(addBankRoutes),
		modules.Serve(func(l rpc.Link) payer { return rpc.Bind(l, pay) }, bankMethods))
	loan := modules.New(contract.Contract{Module: "loan", Major: 1, Methods: []contract.Described{grant}, Topics: []contract.AnyTopic{wasGranted}},
		newLoans, modules.Database(nil), modules.Routes(addLoanRoutes), modules.Job(wasGranted, (*loans).payOut), modules.Schedules((*loans).schedules),
		modules.Serve(func(l rpc.Link) loanClient { return rpc.Bind(l, grant) }, func(l *loans) []rpc.Handler {
			return []rpc.Handler{rpc.Handle(grant, l.grant)}
		}))
	if os.Getenv(TenantsVariable) != "" {
		bank = bank.With(modules.Tenant(tenant))
		loan = loan.With(modules.Tenant(tenant))
	}
	return cmd.Program{Name: "holon", Version: version, Modules: []modules.Module{gatewayfx.Module(), userfx.Module(), bank, loan}}.Main()
}

func inNorth(ctx context.Context) context.Context {
	ctx, _ = tenant.With(ctx, "north") // the value is valid
	return ctx
}

// bankMethods returns a new receipt each time that it does the work.
func bankMethods(replies *idempotency.Store) []rpc.Handler {
	return []rpc.Handler{rpc.Handle(pay, func(ctx context.Context, p Payment) (string, error) {
		receipt, _, err := idempotency.Do(ctx, replies, pay.Name, p.Once, func(context.Context) (string, error) { return "receipt " + rand.Text(), nil })
		return receipt, err
	})}
}

type keyInPath struct {
	Key string `path:"key"`
}

func addBankRoutes(a *web.API, pay payer) {
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/payments", ID: "pay", Access: web.Public, Keyed: true},
		func(ctx context.Context, _ *struct{}) (*web.JSON[string], error) {
			return web.Reply(pay(inNorth(ctx), Payment{Cents: 1, Once: web.OnceOf(ctx)}))
		})
	// Like the handler of an HTML form, this one passes on a key without a fingerprint.
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/forms/{key}", ID: "pay-by-form", Access: web.Public},
		func(ctx context.Context, in *keyInPath) (*web.JSON[string], error) {
			return web.Reply(pay(inNorth(ctx), Payment{Cents: 1, Once: contract.Once{Key: in.Key}}))
		})
}

func addLoanRoutes(a *web.API, grant loanClient) {
	web.Add(a, web.Route{Method: http.MethodPost, Path: "/loans/{key}", ID: "grant", Access: web.Public},
		func(ctx context.Context, in *keyInPath) (*web.JSON[string], error) {
			return web.Reply(grant(inNorth(ctx), in.Key))
		})
}

type loans struct {
	db      *sql.DB
	outbox  *events.Outbox
	pay     payer
	sender  mail.Sender
	results chan string
}

func newLoans(db *sql.DB, outbox *events.Outbox, pay payer, sender mail.Sender) *loans {
	return &loans{db: db, outbox: outbox, pay: pay, sender: sender, results: make(chan string, 100)}
}

func (l *loans) grant(ctx context.Context, key string) (string, error) {
	if key != Fee {
		granted := wasGranted.Fact(Payment{Cents: 1, Once: contract.Once{Key: key}})
		if err := storage.Transact(ctx, l.db, func(ctx context.Context) error { return l.outbox.Publish(ctx, granted) }); err != nil {
			return "", err
		}
	}
	select {
	case result := <-l.results:
		return result, nil
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func (l *loans) payOut(ctx context.Context, p Payment) error {
	l.payAndReport(ctx, p)
	return l.sender.Send(ctx, mail.Message{To: []string{"ada@example.com"}, Subject: "Paid " + p.Once.Key})
}

func (l *loans) schedules() []schedule.Schedule {
	return []schedule.Schedule{{Name: Fee, Cron: "@every 300d", Run: func(ctx context.Context) error {
		l.payAndReport(inNorth(ctx), Payment{Cents: 1, Once: contract.Once{Key: Fee}})
		return nil
	}}}
}

// payAndReport reports the receipt, or the name of the error.
func (l *loans) payAndReport(ctx context.Context, p Payment) {
	receipt, err := l.pay(ctx, p)
	if err != nil {
		receipt = status.From(err).Name()
	}
	l.results <- receipt
}
