package httpapi

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"holon/transport/contract"
	"holon/transport/status"
)

// tenantParam returns the path parameter that names the route's tenant, or "".
func (r Route) tenantParam() string {
	if r.Tenant == nil {
		return ""
	}
	return r.Tenant.Param
}

// validateTenant returns an error if the route's rule cannot work.
func (r Route) validateTenant(gate *TenantGate) error {
	if err := gate.ValidateRule(r.Tenant, r.Access); err != nil {
		return err
	}
	if param := r.tenantParam(); param != "" && !strings.Contains(r.Path, "{"+param+"}") {
		return fmt.Errorf("its Tenant has the Param %q, which the path lacks: add {%s} to the path", param, param)
	}
	return nil
}

type tenantAccessKey struct{}

// tenantAccessOf returns the access of the context's request, or nil if its route has no rule.
func tenantAccessOf(ctx context.Context) *TenantAccess {
	a, _ := ctx.Value(tenantAccessKey{}).(*TenantAccess)
	return a
}

// addTenantAccess is the first step for a route's rule. It comes before authentication, which then accepts the directory's keys.
func (ch *routeChain) addTenantAccess(c huma.Context, next func(huma.Context)) {
	r, _ := humago.Unwrap(c)
	access := ch.tenants.NewAccess(r, ch.route.Tenant, r.PathValue(ch.route.Tenant.Param), ch.auth)
	next(huma.WithValue(c, tenantAccessKey{}, access))
}

// authenticator returns what checks the token of the context's request.
func (ch *routeChain) authenticator(ctx context.Context) Authenticator {
	switch {
	case ch.route.Tenant != nil:
		return tenantAccessOf(ctx)
	case ch.tenants != nil:
		return keyExplainer{ch}
	}
	return ch.auth
}

// keyExplainer is the Authenticator of a route without a rule. It says why a tenant's API key is refused there.
type keyExplainer struct{ *routeChain }

var errKeyOutsideTenant = status.New(status.Unauthenticated, "invalid_token", "a tenant's API key works only on the routes of a tenant")

func (e keyExplainer) Authenticate(ctx context.Context, token string) (contract.Principal, error) {
	p, err := e.auth.Authenticate(ctx, token)
	if status.CodeOf(err) == status.Unauthenticated && e.tenants.directory.IsKey(token) {
		return p, errKeyOutsideTenant
	}
	return p, err
}

// admitToTenant is the second step. It checks the caller's membership, and puts the tenant and the caller's roles there into the context.
func (ch *routeChain) admitToTenant(c huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(c)
	caller := contract.PrincipalOf(c.Context())
	ctx, err := tenantAccessOf(c.Context()).Admit(c.Context(), w, caller, ch.route.Timeout, func(id string) error {
		if ch.guard == nil {
			return nil
		}
		return ch.guard.AdmitMember(w.Header(), r, ch.info, caller, id)
	})
	if err != nil {
		ch.conventions.errors.reject(c, err)
		return
	}
	next(huma.WithContext(c, ctx))
}

// confirmTenantAccess is the last step. It keeps a caller who was removed while the request has waited from the handler.
func (ch *routeChain) confirmTenantAccess(c huma.Context, next func(huma.Context)) {
	ch.rejectOrContinue(tenantAccessOf(c.Context()).Confirm(c.Context(), ch.route.Timeout), c, next)
}

// documentTenant adds a route's rule to its operation in the OpenAPI document.
func documentTenant(op *huma.Operation, rule *contract.TenantRule) {
	if rule == nil {
		return
	}
	extension := map[string]any{"in": "host"}
	source := "The request's host name"
	if rule.Param != "" {
		extension = map[string]any{"in": "path", "name": rule.Param}
		source = "The path parameter `" + rule.Param + "`"
		documentTenantParam(op, rule.Param)
	}
	callers := "The caller must be a member of it."
	notFound := "the tenant does not exist, or the caller is no member of it"
	switch {
	case rule.IsOpen:
		extension["open"] = true
		callers = "The caller need not be a member of it."
		notFound = "the tenant does not exist"
	case len(rule.Roles) > 0:
		extension["roles"] = rule.Roles
		roles := strings.Join(rule.Roles, ", ")
		callers = "The caller needs one of these roles there: " + roles + "."
		op.Responses["403"].Description += ". The code is missing_role if a member has none of the roles " + roles
	}
	op.Responses["404"].Description += ". The code is tenant_not_found if " + notFound
	op.Description = strings.TrimSpace(op.Description + "\n\n" + source + " names the tenant. " + callers)
	op.Extensions = map[string]any{"x-tenant": extension}
}

// documentTenantParam adds the path parameter, unless a field of the input describes it.
func documentTenantParam(op *huma.Operation, name string) {
	if slices.ContainsFunc(op.Parameters, func(p *huma.Param) bool { return p.In == "path" && p.Name == name }) {
		return
	}
	text := &huma.Schema{Type: huma.TypeString}
	param := &huma.Param{Name: name, In: "path", Required: true, Description: "Names the tenant.", Schema: text}
	op.Parameters = slices.Insert(op.Parameters, 0, param)
}
