package main

import (
	"context"
	"database/sql"
	"net/http"
	"os"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/schedule"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

// This file has the recipe of docs/tenants.md.

var Tenant = contract.ContextValue[uuid.UUID]{Name: "tenant"}

var Locale = contract.ContextValue[string]{Name: "locale", MayDiffer: true}

func requireTenant(isMember func(ctx context.Context, userID string, tenant uuid.UUID) bool) func(http.Handler) http.Handler {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			tenant, err := uuid.Parse(r.Header.Get("X-Tenant"))
			if err != nil || !isMember(r.Context(), contract.PrincipalOf(r.Context()).Subject, tenant) {
				web.WriteProblem(w, r, status.New(status.PermissionDenied, "wrong_tenant", "X-Tenant must name one of your tenants"))
				return
			}
			ctx, err := Tenant.With(r.Context(), tenant)
			if err != nil {
				web.WriteProblem(w, r, err)
				return
			}
			next.ServeHTTP(w, r.WithContext(ctx))
		})
	}
}

type Payment struct {
	Customer uuid.UUID
	Number   string
}

var invoiceWasPaid = contract.Topic[Payment]{Name: "invoice.paid", Schema: 1, Key: func(p Payment) string { return p.Number }}

func newSchedules(db *sql.DB) []schedule.Schedule {
	listTenants := func(ctx context.Context) ([]uuid.UUID, error) {
		return storage.Select(ctx, db, func(id *uuid.UUID) []any { return []any{id} }, `SELECT DISTINCT tenant FROM invoices`)
	}
	sendAll := func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, `UPDATE invoices SET sent = true`)
		return err
	}
	return []schedule.Schedule{
		{Name: "invoice.send", Cron: "@daily", Run: schedule.ForEachTenant(Tenant, listTenants, sendAll)},
	}
}

func tenantParts(isMember func(context.Context, string, uuid.UUID) bool) []any {
	return []any{
		modules.Tenant(Tenant), modules.RouteMiddleware(requireTenant(isMember)),
		modules.TenantOf(invoiceWasPaid, Tenant, func(p Payment) uuid.UUID { return p.Customer }),
	}
}

// declaringModule adds and counts invoices, and deletes those that are paid.
func declaringModule() modules.Module {
	methods := func(db *sql.DB) []rpc.Handler {
		return []rpc.Handler{rpc.Handle(addInvoice, func(ctx context.Context, in Invoice) (counts string, err error) {
			if _, err := db.ExecContext(ctx, `INSERT INTO invoices (number) VALUES ($1)`, in.Number); err != nil {
				return "", err
			}
			err = db.QueryRowContext(ctx, `SELECT count(*) FILTER (WHERE sent) || ' of ' || count(*) FROM invoices`).Scan(&counts)
			return counts, err
		})}
	}
	deletePaid := func(ctx context.Context, p Payment, db *sql.DB) error {
		_, err := db.ExecContext(ctx, `DELETE FROM invoices WHERE number = $1`, p.Number)
		return err
	}
	isMember := func(_ context.Context, _ string, tenant uuid.UUID) bool { return tenant != uuid.Max() }
	return modules.New(contract.Contract{Module: "invoice", Major: 1, Methods: []contract.Described{addInvoice}, Topics: []contract.AnyTopic{invoiceWasPaid}},
		modules.Database(os.DirFS("testdata/invoices")), modules.Schedules(newSchedules),
		modules.Inbound(invoiceWasPaid), modules.On(invoiceWasPaid, deletePaid),
		modules.Serve(func(l rpc.Link) invoiceClient { return invoiceClient{add: rpc.Bind(l, addInvoice)} }, methods),
		modules.Routes(func(a *web.API, invoices invoiceClient) {
			web.Bind(a, web.Route{Method: http.MethodPost, Path: "/invoices", ID: "add-invoice"},
				func(ctx context.Context, in struct{ Number string }) (string, error) {
					return invoices.add(ctx, Invoice{Number: in.Number})
				})
		})).With(tenantParts(isMember)...)
}

func TestEachTenantHasItsOwnRows(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.Wire.OnPostgres()} {
		t.Run(mode.Name, func(t *testing.T) { requireOwnRows(t, mode) })
	}
}

func requireOwnRows(t *testing.T, mode modulestest.Mode) {
	n := modulestest.Start(t, mode, []modules.Module{gatewayfx.Module(), userfx.Module(), declaringModule()})
	_, token := n.SignUp(t, "ada@example.com")
	add := func(tenant uuid.UUID, number string) modulestest.Reply {
		return n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/invoices", Token: token,
			Header: map[string]string{"X-Tenant": tenant.String()}, Body: map[string]string{"Number": number}})
	}
	a, b := uuid.UUID{1}, uuid.UUID{2}
	require.Contains(t, string(add(a, "1001").Body), "0 of 1")
	require.Contains(t, string(add(b, "1001").Body), "0 of 1")
	add(uuid.Max(), "1001").Problem(t, http.StatusForbidden, "wrong_tenant")
	n.Feed(t, invoiceWasPaid, "payment 1", Payment{b, "1001"})
	n.Advance(t, 24*time.Hour)
	require.Contains(t, string(add(a, "1002").Body), "1 of 2")
	require.Contains(t, string(add(b, "1002").Body), "0 of 1")
}
