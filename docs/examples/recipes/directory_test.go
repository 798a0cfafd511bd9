package main

import (
	"context"
	"errors"
	"net/http"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/user/userfx"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// This file has the recipe of docs/reference/tenants.md.

type customer struct {
	ID uuid.UUID
	// Roles has the roles of each member, by the user's ID.
	Roles map[string][]string
}

type directory struct {
	// findCustomer stands for your own method, behind a cache.
	findCustomer func(ctx context.Context, name string) (customer, error)
}

func (d directory) Roles() []string { return []string{"accountant"} }

func (d directory) Find(ctx context.Context, q web.TenantQuery) (web.Membership[uuid.UUID], error) {
	c, err := d.findCustomer(ctx, q.Name)
	roles, isMember := c.Roles[q.Caller.Subject]
	return web.Membership[uuid.UUID]{Tenant: c.ID, IsMember: isMember, Roles: roles}, err
}

func (d directory) IsKey(string) bool { return false }

func (d directory) AuthenticateKey(context.Context, string) (contract.Principal, error) {
	return contract.Principal{}, errors.ErrUnsupported
}

func TestTenantDirectory(t *testing.T) {
	t.Parallel()
	acme := customer{ID: uuid.New(), Roles: make(map[string][]string)}
	newDirectory := func() directory {
		return directory{func(_ context.Context, name string) (customer, error) {
			if name != "acme" {
				return customer{}, status.New(status.NotFound, "", "no such customer")
			}
			return acme, nil
		}}
	}
	listInvoices := func(ctx context.Context, _ struct{}) (uuid.UUID, error) { return Tenant.Of(ctx) }
	customers := modules.New(contract.Contract{Module: "customers", Major: 1},
		modules.TenantDirectory(Tenant, newDirectory),
		modules.Routes(func(a *web.API) {
			web.Bind(a, web.Route{Method: http.MethodGet, Path: "/customers/{customer}/invoices", ID: "list-invoices",
				Tenant: contract.TenantRule{Param: "customer", Roles: []string{"accountant"}}}, listInvoices)
		}))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), userfx.Module(), customers})
	id, token := n.SignUpAs(t, "ada@example.com")
	request := modulestest.Request{Method: http.MethodGet, Path: "/customers/acme/invoices", Token: token}
	n.Do(t, request).Problem(t, http.StatusNotFound, "tenant_not_found")
	acme.Roles[id] = []string{"accountant"}
	require.Contains(t, string(n.Do(t, request).Body), acme.ID.String())
}
