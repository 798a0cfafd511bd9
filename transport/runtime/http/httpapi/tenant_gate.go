package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"runtime/debug"
	"slices"
	"strings"

	"holon/transport/contract"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// TenantDirectory is a web.TenantDirectory without its type parameter. Name is the name of the tenant's context value.
type TenantDirectory struct {
	Name            tenancy.Name
	Roles           []string
	Find            func(context.Context, TenantQuery) (Membership, error)
	IsKey           func(token string) bool
	AuthenticateKey func(ctx context.Context, token string) (contract.Principal, error)
}

// TenantQuery has the fields of web.TenantQuery.
type TenantQuery struct {
	Name, Host string
	Caller     contract.Principal
	Rule       contract.TenantRule
}

// Membership has the fields of web.Membership.
type Membership struct {
	Tenant   tenancy.Tenant
	IsMember bool
	Roles    []string
	Refusal  *status.Error
}

// TenantRuleOrNil returns nil for the zero rule.
func TenantRuleOrNil(rule contract.TenantRule) *contract.TenantRule {
	if rule.Param == "" && !rule.ByHost && len(rule.Roles) == 0 && !rule.IsOpen && !rule.IgnoresRefusal {
		return nil
	}
	return &rule
}

// TenantGate applies the tenant rules of typed routes and of handler modules. It is nil in a program without a directory.
//
// Each request with a rule gets a [TenantAccess] (tenant_access.go), which authenticates the directory's keys (tenant_keys.go), checks the
// membership, and repeats both during a stream (tenant_watch.go).
type TenantGate struct {
	directory   *TenantDirectory
	keyFailures *keyFailures
	// clientAddr and clientHost are Params.Client and Params.Host. Both may be nil.
	clientAddr func(*http.Request) netip.Addr
	clientHost func(*http.Request) string
	log        *slog.Logger
}

// newTenantGate returns the gate for the directory among p.Surfaces, or nil. The kernel has refused a second directory.
func newTenantGate(p Params) *TenantGate {
	for _, s := range p.Surfaces {
		if s.Directory != nil {
			return &TenantGate{directory: s.Directory, keyFailures: newKeyFailures(), clientAddr: p.Client, clientHost: p.Host, log: p.Log}
		}
	}
	return nil
}

// ValidateRule returns an error if a route with that access cannot have the rule. g and rule may be nil.
func (g *TenantGate) ValidateRule(rule *contract.TenantRule, access Access) error {
	switch {
	case rule == nil:
		return nil
	case rule.Param != "" && rule.ByHost:
		return errors.New("its Tenant has both Param and ByHost: remove one of them")
	case rule.Param == "" && !rule.ByHost:
		return errors.New("its Tenant does not say what names the tenant: set Param or ByHost")
	case rule.IsOpen && len(rule.Roles) > 0:
		return errors.New("its Tenant is open and has Roles: remove one of them, or check the role in the method with HasRole")
	case access == Public && !rule.IsOpen:
		return errors.New("it is Public, but its Tenant admits only members: remove Public, or make the rule open")
	case g == nil:
		return errors.New("it has a Tenant, but the program has no directory of tenants: add orgfx.Module(), or a module with " +
			"modules.TenantDirectory, to the program or the test")
	}
	for _, role := range rule.Roles {
		if !slices.Contains(g.directory.Roles, role) {
			return fmt.Errorf("its Tenant has the role %q, which is not among the directory's roles %v: correct it, or declare it there",
				role, g.directory.Roles)
		}
	}
	return nil
}

// hostName returns the host name that the client has used, in lower case, and without a port or a final dot.
func (g *TenantGate) hostName(r *http.Request) string {
	host := r.Host
	if g.clientHost != nil {
		host = g.clientHost(r)
	}
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

var (
	// errTenantNotFound is the same for an unknown tenant and for an outsider, who must not learn which tenants exist.
	errTenantNotFound  = status.New(status.NotFound, "tenant_not_found", "the tenant does not exist, or the caller is no member of it")
	errTenantUnchecked = status.New(status.Unavailable, "tenant_unchecked", "the caller's access to the tenant cannot be checked now")
)

// find looks up a tenant. Only a member's error can have the directory's text, which might say that the tenant exists.
func (g *TenantGate) find(ctx context.Context, q TenantQuery) (Membership, error) {
	if q.Name == "" && q.Host == "" {
		return Membership{}, errTenantNotFound
	}
	var m Membership
	err := recoverAsError(func() (err error) {
		m, err = g.directory.Find(ctx, q)
		return err
	})
	switch {
	case status.CodeOf(err) == status.NotFound:
		return Membership{}, errTenantNotFound
	case err != nil:
		return Membership{}, g.outageError(ctx, err)
	case !m.IsMember || q.Caller.Anonymous():
		return Membership{Tenant: m.Tenant}, nil
	case m.Refusal == nil || q.Rule.IgnoresRefusal:
		return m, nil
	case q.Rule.IsOpen:
		return Membership{Tenant: m.Tenant}, nil
	}
	return Membership{}, m.Refusal
}

// outageError returns the client's error for a call of the directory that has not decided. It logs a cause that may be a bug.
func (g *TenantGate) outageError(ctx context.Context, cause error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return status.From(ctx.Err())
	}
	if ctx.Err() == nil && status.CodeOf(cause) != status.Unavailable {
		g.log.ErrorContext(ctx, "the directory of tenants failed", "err", cause,
			"hint", "return status.NotFound for an unknown tenant, Unauthenticated for an invalid key, and Unavailable for an outage")
	}
	return errTenantUnchecked.WithCause(cause)
}

// recoverAsError calls the directory. A stream does that in a timer's goroutine, where a panic would end the process.
func recoverAsError(call func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	return call()
}
