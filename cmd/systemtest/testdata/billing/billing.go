// Package billing is a program with tenants, in which each invoice leaves work for an operator: a parked event, a timer and a parked run.
package billing

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/web"
)

// Header names the tenant of a request. Without it, the request is for no tenant.
const Header = "Org"

type invoice struct {
	Number string `json:"number"`
}

func numberOf(i invoice) string { return i.Number }

var (
	org       = contract.ContextValue[string]{Name: "org"}
	wasIssued = contract.Topic[invoice]{Name: "billing.issued", Schema: 1, Key: numberOf}
	isOverdue = contract.Topic[invoice]{Name: "billing.overdue", Schema: 1, Key: numberOf}
	collect   = steps.Flow[invoice]{Name: "billing.collect", Key: numberOf, Deadline: time.Hour, Retry: []time.Duration{time.Millisecond}}
)

// Program issues an invoice for POST /invoices/NUMBER. POST /invoices/ panics in the plain handler, and GET /totals/HOW fails in a typed route.
func Program() cmd.Program {
	billing := modules.New(contract.Contract{Module: "billing", Major: 1, Topics: []contract.AnyTopic{wasIssued, isOverdue}},
		modules.Tenant(org),
		modules.Database(nil),
		modules.RouteMiddleware([]func(http.Handler) http.Handler{nameTenantByHost, setTenant}),
		modules.Routes(addRoutes),
		modules.Handler(modules.HTTP{Prefix: "/invoices/", Access: web.Public, Handler: newHandler}),
		modules.Subscribe(contract.Subscriber{Name: "billing.letters", Replayable: true}, modules.On(wasIssued, sendLetter)),
		modules.Flow(collect, charge),
		cmd.Commands(cmd.Command{Name: "whoami", Help: "print the tenant", Run: printTenant}))
	return cmd.Program{Name: "holon", Modules: []modules.Module{gatewayfx.Module(), billing}}
}

func setTenant(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := org.None(r.Context())
		if id := r.Header.Get(Header); id != "" {
			ctx, _ = org.With(ctx, id) // the tests send valid IDs
		}
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// nameTenantByHost lets the host NAME.billing.test stand for the header.
func nameTenantByHost(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id, ok := strings.CutSuffix(r.Host, ".billing.test"); ok && r.Header.Get(Header) == "" {
			r.Header.Set(Header, id)
		}
		next.ServeHTTP(w, r)
	})
}

func addRoutes(a *web.API) {
	type input struct {
		How string `path:"how"`
	}
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/totals/{how}", ID: "totals", Access: web.Public},
		func(_ context.Context, in *input) (*struct{}, error) {
			if in.How == "panic" {
				panic("no totals")
			}
			return nil, errors.New("no totals")
		})
}

func newHandler(db *sql.DB, outbox *events.Outbox, runs *steps.Store) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /invoices/{$}", func(http.ResponseWriter, *http.Request) { panic("no number") })
	mux.HandleFunc("POST /invoices/{number}", func(w http.ResponseWriter, r *http.Request) {
		i := invoice{r.PathValue("number")}
		err := storage.Transact(r.Context(), db, func(ctx context.Context) error {
			_, err := collect.Start(ctx, runs, i)
			return errors.Join(err, outbox.Publish(ctx, wasIssued.Fact(i)), outbox.PublishAt(ctx, time.Now().Add(time.Hour), isOverdue.Fact(i)))
		})
		if err != nil {
			web.WriteProblem(w, r, err)
		}
	})
	return mux
}

func sendLetter(context.Context, invoice) error { return events.Permanent(errors.New("no address")) }

func charge(r *steps.Run, _ invoice) error {
	if err := steps.Exec(r, "charge", func(context.Context, contract.Once, struct{}) error { return nil }, struct{}{}, steps.Final()); err != nil {
		return err
	}
	panic("no receipt")
}

func printTenant(ctx context.Context, in *cmd.Invocation) error {
	id, err := org.Of(ctx)
	if err == nil {
		_, err = fmt.Fprintln(in.Stdout, id)
	}
	return err
}
