package httpapi

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/calls/tenantroles"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// TenantAccess is the access of one request to the tenant that it names. Use it as the request's Authenticator, then call Admit, before the
// handler Confirm, and for a stream Watch.
type TenantAccess struct {
	gate    *TenantGate
	request *http.Request
	// others checks the tokens that are not the directory's keys.
	others Authenticator
	query  TenantQuery
	// key is the request's token, if that is a valid key of the directory.
	key string

	// admitted is what Admit has found, in a lookup that began at admittedAt.
	admitted   Membership
	admittedAt time.Time
}

// NewAccess returns the access of r under a rule. name is the value of the rule's path parameter, if it has one.
func (g *TenantGate) NewAccess(r *http.Request, rule *contract.TenantRule, name string, others Authenticator) *TenantAccess {
	a := &TenantAccess{gate: g, request: r, others: others, query: TenantQuery{Name: name, Rule: *rule}}
	if rule.ByHost {
		a.query.Host = g.hostName(r)
	}
	return a
}

// HasKey reports whether the caller has sent one of the directory's keys, which only Watch can check again. a may be nil.
func (a *TenantAccess) HasKey() bool { return a != nil && a.key != "" }

// Admit applies the rule to the caller. It returns a context with the tenant, whose principal also has the caller's roles there.
//
// limitMember applies the rate limits of the tenant with that ID. It is called only for members, so that an outsider can neither use up
// nor see a tenant's allowance.
func (a *TenantAccess) Admit(ctx context.Context, w http.ResponseWriter, caller contract.Principal, timeout time.Duration,
	limitMember func(id string) error,
) (context.Context, error) {
	a.query.Caller = caller
	a.admittedAt = time.Now()
	limited, cancel := withDefaultTimeout(ctx, timeout)
	defer cancel()
	m, err := a.gate.find(limited, a.query)
	if err != nil {
		return nil, err
	}
	admitsOutsider := a.query.Rule.IsOpen && !a.HasKey() // a key is for its own tenant only
	if !m.IsMember && !admitsOutsider {
		return nil, errTenantNotFound
	}
	a.admitted = m
	SetTenant(w, m.Tenant.ID)
	ctx = m.Tenant.With(ctx)
	if expectsOtherTenant(ctx, a.request.Header, a.gate.directory.Name) { // a shared module has no RequireExpectedTenant
		return nil, errOtherTenant
	}
	if !m.IsMember {
		return ctx, nil
	}
	if err := limitMember(m.Tenant.ID); err != nil {
		return nil, err
	}
	needed := a.query.Rule.Roles
	if len(needed) > 0 && !slices.ContainsFunc(needed, m.hasRole) {
		return nil, missingRoleError(needed)
	}
	caller.Roles = tenantroles.Add(ctx, string(a.gate.directory.Name), caller.Roles, m.Roles)
	return contract.WithPrincipal(ctx, caller), nil
}

func (m Membership) hasRole(role string) bool { return slices.Contains(m.Roles, role) }

func missingRoleError(needed []string) error {
	return status.New(status.PermissionDenied, "missing_role", "this needs one of the roles %s in the tenant", strings.Join(needed, ", "))
}

var errRuleNotApplied = status.New(status.Unavailable, "tenant_unchecked", "the gateway has not applied the module's rule for tenants").
	With(status.DetailHint, "run the same release of the program on the gateway's node")

// RequireTenantRule returns the outermost middleware of a handler module with a rule. It refuses a request that has not passed the rule,
// which happens if the gateway runs a release of the program from before the rule.
func RequireTenantRule(name tenancy.Name, rule *contract.TenantRule) func(http.Handler) http.Handler {
	hasPassed := func(ctx context.Context) bool {
		entries := contract.PrincipalOf(ctx).Roles
		switch {
		case rule.IsOpen:
			return name.Of(ctx).ID != ""
		case len(rule.Roles) == 0:
			return tenantroles.IsMember(ctx, string(name), entries)
		}
		return tenantroles.HasAny(ctx, string(name), entries, rule.Roles)
	}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !hasPassed(r.Context()) {
				WriteProblem(w, r, errRuleNotApplied)
				return
			}
			next.ServeHTTP(w, r)
		})
	}
}
