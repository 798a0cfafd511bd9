package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/rpc"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
	"holon/transport/web"
)

// This file has the recipe that release 0.5 gave for tenants. It needs no declaration, and must keep working.

func asTenant(ctx context.Context, db *sql.DB, work func(context.Context) error) error {
	tenant, err := Tenant.Of(ctx)
	if err != nil {
		return err
	}
	return storage.Transact(ctx, db, func(ctx context.Context) error {
		err := db.QueryRowContext(ctx, `SELECT set_config('app.tenant', $1, true) WHERE row_security_active('invoices')`,
			tenant.String()).Scan(new(string))
		if errors.Is(err, sql.ErrNoRows) {
			return errors.New("the database role bypasses row-level security")
		} else if err != nil {
			return err
		}
		return work(ctx)
	})
}

type Invoice struct {
	Number string        `json:"number"`
	Once   contract.Once `json:"once,omitzero"`
}

var (
	addInvoice    = contract.Method[Invoice, string]{Name: "invoice.add", Callers: []contract.Caller{contract.Gateway}}
	countInvoices = contract.Method[bool, string]{Name: "invoice.count", Callers: []contract.Caller{contract.Gateway}}
	invoiceIsDue  = contract.Topic[Invoice]{Name: "invoice.due", Schema: 1, Key: func(i Invoice) string { return i.Once.Key }}
)

type invoiceClient struct {
	add   func(context.Context, Invoice) (string, error)
	count func(ctx context.Context, setsTenant bool) (string, error)
}

func invoiceMethods(db *sql.DB, outbox *events.Outbox, replies *idempotency.Store) []rpc.Handler {
	return []rpc.Handler{
		rpc.Handle(addInvoice, func(ctx context.Context, in Invoice) (string, error) {
			owner, _, err := idempotency.Do(ctx, replies, "invoice.add", in.Once, func(ctx context.Context) (owner string, err error) {
				err = asTenant(ctx, db, func(ctx context.Context) error {
					return db.QueryRowContext(ctx, `INSERT INTO invoices (number) VALUES ($1) RETURNING tenant`, in.Number).Scan(&owner)
				})
				if err == nil && in.Number != "draft" {
					err = outbox.PublishAt(ctx, time.Now().Add(time.Hour).Truncate(time.Minute), invoiceIsDue.Fact(in))
				}
				return owner, err
			})
			return owner, err
		}),
		rpc.Handle(countInvoices, func(ctx context.Context, setsTenant bool) (counts string, err error) {
			count := func(ctx context.Context) error {
				return db.QueryRowContext(ctx, `SELECT count(*) FILTER (WHERE sent) || ' of ' || count(*) FROM invoices`).Scan(&counts)
			}
			if setsTenant {
				err = asTenant(ctx, db, count)
			} else {
				err = count(ctx)
			}
			return counts, err
		}),
	}
}

func markSentAsTenant(ctx context.Context, due Invoice, db *sql.DB) error {
	return asTenant(ctx, db, func(ctx context.Context) error {
		_, err := db.ExecContext(ctx, `UPDATE invoices SET sent = true WHERE number = $1`, due.Number)
		return err
	})
}

// invoiceModule makes every user a member of all tenants but one.
func invoiceModule() modules.Module {
	isMember := func(_ context.Context, userID string, tenant uuid.UUID) bool {
		return userID != "" && tenant != uuid.Max()
	}
	return modules.New(contract.Contract{
		Module: "invoice", Major: 1, Methods: []contract.Described{addInvoice, countInvoices}, Topics: []contract.AnyTopic{invoiceIsDue},
	},
		modules.Database(os.DirFS("testdata/forced_invoices")), modules.On(invoiceIsDue, markSentAsTenant),
		modules.Serve(func(l rpc.Link) invoiceClient {
			return invoiceClient{rpc.Bind(l, addInvoice), rpc.Bind(l, countInvoices)}
		}, invoiceMethods),
		modules.RouteMiddleware(requireTenant(isMember)),
		modules.Routes(func(a *web.API, invoices invoiceClient) {
			web.Bind(a, web.Route{Method: http.MethodPost, Path: "/invoices", ID: "add-invoice"},
				func(ctx context.Context, in struct{ Number, Key string }) (string, error) {
					return invoices.add(ctx, Invoice{in.Number, contract.Once{Key: in.Key}})
				})
		}))
}

func TestTenantsWithoutDeclaration(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.Wire} {
		t.Run(mode.Name, func(t *testing.T) {
			t.Parallel()
			n := modulestest.Start(t, mode.OnPostgres(), []modules.Module{gatewayfx.Module(), userfx.Module(), invoiceModule()}, modulestest.NoSuperuser())
			_, token := n.SignUp(t, "ada@example.com")
			add := func(tenant uuid.UUID, number, key string) modulestest.Reply {
				return n.Do(t, modulestest.Request{Method: http.MethodPost, Path: "/invoices", Token: token,
					Header: map[string]string{"X-Tenant": tenant.String()}, Body: map[string]string{"Number": number, "Key": key}})
			}
			var callers sync.WaitGroup
			for i := range byte(8) { // tenant i has a draft and i other invoices, whose numbers other tenants have too
				callers.Go(func() {
					for number := range i {
						add(uuid.UUID{i}, fmt.Sprint(number), fmt.Sprint(i, "/", number))
					}
					add(uuid.UUID{i}, "draft", "")
				})
			}
			callers.Wait()
			add(uuid.Max(), "0", "").Problem(t, http.StatusForbidden, "wrong_tenant")
			require.Contains(t, string(add(uuid.UUID{1}, "0", "1/0").Body), uuid.UUID{1}.String(), "the stored reply")
			add(uuid.UUID{0}, "0", "1/0").Problem(t, http.StatusUnprocessableEntity, "idempotency_key_reused")

			n.Restart(t, "invoice")
			n.Advance(t, time.Hour) // the events of all tenants arrive together
			invoices := modulestest.Client[invoiceClient](n, "invoice", contract.Gateway)
			for i := range byte(8) {
				ctx, err := Tenant.With(t.Context(), uuid.UUID{i})
				require.NoError(t, err)
				counts, err := invoices.count(ctx, true)
				require.NoError(t, err)
				require.Equal(t, fmt.Sprint(i, " of ", i+1), counts)
				_, err = invoices.count(ctx, false)
				require.Error(t, err, "a statement outside asTenant")
			}
			ctx, err := Tenant.With(t.Context(), uuid.UUID{9})
			require.NoError(t, err)
			for _, locale := range []string{"de", "fr"} { // a second insert would violate the primary key
				ctx, err = Locale.With(ctx, locale)
				require.NoError(t, err)
				_, err = invoices.add(ctx, Invoice{"draft", contract.Once{Key: "repeated"}})
				require.NoError(t, err)
			}
			_, err = invoices.count(t.Context(), true)
			require.Error(t, err, "a context without a tenant")
		})
	}
}

func TestTenantsRefuseASuperuser(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := modulestest.Start(t, modulestest.InProcess.OnPostgres(), []modules.Module{invoiceModule()})
	ctx, err := Tenant.With(t.Context(), uuid.New())
	require.NoError(t, err)
	_, err = modulestest.Client[invoiceClient](n, "invoice", contract.Gateway).count(ctx, true)
	modulestest.Refused(t, err, status.Internal, "")
}
