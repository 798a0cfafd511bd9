// Package ledgerfx implements the module ledger.
package ledgerfx

import (
	"context"
	"database/sql"
	"embed"
	"net/http"
	"time"

	"github.com/google/uuid"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/storage/schedule"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"
	"shop/modules/ledger"
)

//go:embed migrations
var migrations embed.FS

func Module() modules.Module {
	return modules.New(ledger.Contract, newService, modules.Serve(NewClient, Methods[*service]), modules.Database(migrations),
		modules.Tenant(ledger.Tenant), modules.Routes(addRoutes), modules.RouteMiddleware(requireTenant),
		modules.Inbound(ledger.WasPaid), modules.On(ledger.WasPaid, (*service).settle),
		modules.TenantOf(ledger.WasPaid, ledger.Tenant, func(p ledger.Payment) uuid.UUID { return p.Customer }),
		modules.On(ledger.IsLate, (*service).markLate), modules.Schedules(schedules))
}

func addRoutes(a *web.API, s ledger.Service) {
	web.Bind(a, web.Route{Method: http.MethodPost, Path: "/bills", ID: "add-bill"}, s.Add)
	web.Bind(a, web.Route{Method: http.MethodGet, Path: "/bills", ID: "list-bills"}, s.List)
}

func requireTenant(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		tenant, err := uuid.Parse(r.Header.Get("X-Tenant"))
		if err != nil {
			web.WriteProblem(w, r, status.New(status.PermissionDenied, "wrong_tenant", "X-Tenant must name one of your tenants"))
			return
		}
		ctx, err := ledger.Tenant.With(r.Context(), tenant)
		if err != nil {
			web.WriteProblem(w, r, err)
			return
		}
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

type service struct {
	db      *sql.DB
	outbox  *events.Outbox
	replies *idempotency.Store
}

func newService(db *sql.DB, outbox *events.Outbox, replies *idempotency.Store) *service {
	return &service{db, outbox, replies}
}

// exec runs a statement whose first parameter is the tenant.
func (s *service) exec(ctx context.Context, statement string, args ...any) error {
	tenant, err := ledger.Tenant.Of(ctx)
	if err != nil {
		return err
	}
	_, err = s.db.ExecContext(ctx, statement, append([]any{tenant}, args...)...)
	return err
}

func (s *service) Add(ctx context.Context, r ledger.AddRequest) (ledger.Bill, error) {
	bill, _, err := idempotency.Do(ctx, s.replies, "ledger.add", r.Once, func(ctx context.Context) (ledger.Bill, error) {
		bill := ledger.Bill{Number: r.Number, Cents: r.Cents}
		if err := s.exec(ctx, `INSERT INTO bills (tenant, number, cents) VALUES ($1, $2, $3)`, r.Number, r.Cents); err != nil {
			return bill, err
		}
		return bill, s.outbox.PublishAt(ctx, time.Now().Add(time.Hour), ledger.IsLate.Fact(bill))
	})
	return bill, err
}

func (s *service) List(ctx context.Context, _ struct{}) ([]ledger.Bill, error) {
	tenant, err := ledger.Tenant.Of(ctx)
	if err != nil {
		return nil, err
	}
	return storage.Select(ctx, s.db, func(b *ledger.Bill) []any { return []any{&b.Number, &b.Cents, &b.Sent, &b.Late} },
		`SELECT number, cents, sent, late FROM bills WHERE tenant = $1 ORDER BY number`, tenant)
}

// settle keeps a bill from becoming late.
func (s *service) settle(ctx context.Context, p ledger.Payment) error {
	_, err := s.outbox.Cancel(ctx, ledger.IsLate, p.Number)
	return err
}

func (s *service) markLate(ctx context.Context, b ledger.Bill) error {
	return s.exec(ctx, `UPDATE bills SET late = true WHERE tenant = $1 AND number = $2`, b.Number)
}

func schedules(s *service) []schedule.Schedule {
	listTenants := func(ctx context.Context) ([]uuid.UUID, error) {
		return storage.Select(ctx, s.db, func(id *uuid.UUID) []any { return []any{id} }, `SELECT DISTINCT tenant FROM bills`)
	}
	sendAll := func(ctx context.Context) error { return s.exec(ctx, `UPDATE bills SET sent = true WHERE tenant = $1`) }
	return []schedule.Schedule{{Name: "ledger.send", Cron: "@daily", Run: schedule.ForEachTenant(ledger.Tenant, listTenants, sendAll)}}
}
