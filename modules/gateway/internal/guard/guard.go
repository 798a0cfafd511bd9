package guard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/modules/gateway/internal/limit"
	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
)

// Params configures New.
type Params struct {
	// MaxClients is the number of clients that the rate limits can track. A client that falls under two rate limits counts twice.
	MaxClients int
	// Gateways returns the number of gateways that share the rate limits. Nil means one.
	Gateways func() int
	// ClientAddr returns the address of a request's client.
	ClientAddr func(*http.Request) netip.Addr
	// Concurrency configures the limit on requests in flight to each module or service. Nil disables that limit.
	Concurrency *limit.Params
	// LimitModules applies the concurrency limit to modules too, and not only to upstreams.
	LimitModules bool
	// Node limits requests while this process's CPU is overloaded. It may be nil, but then Guard.Busy and Guard.Come must not be
	// called.
	Node *limit.CPULimiter
	// Now returns the current time. Nil means time.Now.
	Now     func() time.Time
	Metrics prometheus.Registerer
}

// Guard applies the gateway's rate limits and overload protection to each request. It is safe for concurrent use.
type Guard struct {
	params Params
	rates  *limit.RateLimiter
	rules  atomic.Pointer[rateLimitRules]
	// limiters maps a target, "module:NAME" or "service:NAME", to its *limit.ConcurrencyLimiter.
	limiters sync.Map
	// rejections holds a *rejectionCounts for each route name, and for each overloaded backend ("module:NAME" or "service:NAME").
	rejections sync.Map
	// rateLimited and shed are the Prometheus counters of requests that were rejected by a rate limit and because of overload.
	rateLimited, shed *prometheus.CounterVec
}

// New returns a Guard without rate limits. It fails if it cannot register its metrics.
func New(p Params) (*Guard, error) {
	if p.Gateways == nil {
		p.Gateways = func() int { return 1 }
	}
	if p.Now == nil {
		p.Now = time.Now
	}
	g := &Guard{
		params: p, rates: limit.NewRateLimiter(p.MaxClients),
		rateLimited: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holon_gateway_limited_total", Help: "Requests that came too often (429), by route and rate limit.",
		}, []string{"route", "limit"}),
		shed: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holon_gateway_shed_total", Help: "Requests that were not let in because their target was crowded (503), by target and class.",
		}, []string{"target", "class"}),
	}
	g.SetRateLimitRules(nil)
	if err := errors.Join(p.Metrics.Register(g.rateLimited), p.Metrics.Register(g.shed)); err != nil {
		return nil, fmt.Errorf("register metrics of the gateway: %w", err)
	}
	return g, nil
}

// SetRateLimitRules replaces all rate limits.
func (g *Guard) SetRateLimitRules(rules []Rule) { g.rules.Store(newRateLimitRules(rules)) }

// Busy reports whether a new request has to wait for CPU capacity. If so, the caller must call Come, which waits. If not, the request
// is already admitted. Busy is part of httpapi.Admission.
func (g *Guard) Busy() bool { return !g.params.Node.TryAdmit() }

// Come waits until the CPU has capacity for a request, and returns false if the request is rejected instead. It runs before
// authentication, and implements httpapi.Admission.
func (g *Guard) Come(hints httpapi.AdmissionHints, shutdown <-chan struct{}) (at int64, admitted bool) {
	return 0, g.params.Node.WaitForAdmission(priorityFromUnverifiedHeaders(hints), time.Now(), shutdown)
}

// Leave is called when a request ends, as httpapi.Admission requires. It does nothing, because the CPU limiter only controls when requests
// start.
func (g *Guard) Leave(int64) {}

// Admit checks a request to a route that a module declares. It rejects an API key that lacks the route's scope, and a client that is
// over its rate limit.
func (g *Guard) Admit(h http.Header, r *http.Request, route *httpapi.RouteInfo, principal contract.Principal) error {
	via := routes.ForwardingRouteName(r.Context())
	if !principal.Covers("module", route.Module) && !principal.Covers("route", route.ID) && (via == "" || !principal.Covers("service", via)) &&
		(route.Scope == "" || !principal.HasScopeKind(route.Scope)) {
		hint := "it lacks the scope module:" + route.Module + " or route:" + route.ID
		if route.Scope != "" {
			hint = "it lacks the scope " + route.Scope + ":NAME, for what it is about"
		}
		return status.New(status.PermissionDenied, "out_of_scope", "the API key is not for this route").
			With(status.DetailHint, hint).With(status.DetailTokenFault, httpapi.FaultScope)
	}
	return g.checkRateLimit(h, r, &requestDestination{module: route.Module, route: route.ID, class: requestPriority(r, principal)}, principal)
}

// AdmitDevice applies the rate limit of a public route to a known device, instead of to its address.
func (g *Guard) AdmitDevice(h http.Header, route *httpapi.RouteInfo, device string) error {
	dest := &requestDestination{module: route.Module, route: route.ID, class: limit.Anonymous}
	return g.countRequest(h, dest, func(*Rule) limit.ClientKey { return limit.ClientKeyFromID("device", device) })
}

// AdmitMember counts a member's request to a module's route against the rate limit of the tenant.
func (g *Guard) AdmitMember(h http.Header, r *http.Request, route *httpapi.RouteInfo, principal contract.Principal, tenant string) error {
	return g.countForTenant(h, &requestDestination{module: route.Module, route: route.ID, class: requestPriority(r, principal)}, tenant)
}

// AdmitProxiedMember is like AdmitMember, for a module that is an http.Handler.
func (g *Guard) AdmitProxiedMember(h http.Header, r *http.Request, c *routes.CompiledRoute, member contract.Principal, tenant string) error {
	return g.countForTenant(h, proxiedRequestDestination(c, proxiedRequestPriority(r, c, member)), tenant)
}

func (g *Guard) countForTenant(h http.Header, dest *requestDestination, tenant string) error {
	dest.isForTenant = true
	return g.countRequest(h, dest, func(*Rule) limit.ClientKey { return limit.ClientKeyFromID("tenant", tenant) })
}

// Enter applies the concurrency limit to a module's route, if Params.LimitModules is set. Routes that call no module are exempt.
func (g *Guard) Enter(ctx context.Context, r *http.Request, route *httpapi.RouteInfo, principal contract.Principal) (func(int), error) {
	if route.Alone || !g.params.LimitModules {
		return func(int) {}, nil
	}
	return g.acquireConcurrencySlot(ctx, "module:"+route.Module, requestPriority(r, principal))
}

// AdmitProxied checks the rate limit for a proxied request, which goes to an upstream service or to a module that is an http.Handler.
func (g *Guard) AdmitProxied(h http.Header, r *http.Request, c *routes.CompiledRoute, principal contract.Principal) error {
	return g.checkRateLimit(h, r, proxiedRequestDestination(c, proxiedRequestPriority(r, c, principal)), principal)
}

// EnterProxied applies the concurrency limit to a proxied request. A request to a module that is an http.Handler is limited only if
// Params.LimitModules is set.
func (g *Guard) EnterProxied(ctx context.Context, r *http.Request, c *routes.CompiledRoute, principal contract.Principal) (func(int), error) {
	if c.ToHandler && !g.params.LimitModules {
		return func(int) {}, nil
	}
	return g.acquireConcurrencySlot(ctx, c.APIKeyScope(), proxiedRequestPriority(r, c, principal))
}

// checkRateLimit counts a request against its client's limit, and sets the RateLimit headers of the response.
func (g *Guard) checkRateLimit(h http.Header, r *http.Request, dest *requestDestination, principal contract.Principal) error {
	return g.countRequest(h, dest, func(rule *Rule) limit.ClientKey { return g.clientKey(rule.ByAddress, principal, r) })
}

// countRequest is checkRateLimit for the client that clientUnder returns.
func (g *Guard) countRequest(h http.Header, dest *requestDestination, clientUnder func(*Rule) limit.ClientKey) error {
	rules := g.rules.Load()
	i := rules.matchingRuleIndex(dest)
	if i < 0 {
		return nil
	}
	rule := &rules.rules[i]
	gateways := max(g.params.Gateways(), 1)
	v := g.rates.TakeToken(rule.Policy, clientUnder(rule), gateways, g.params.Now())
	if !rule.ByTenant { // a tenant's limit is listed after the client's
		delete(h, "Ratelimit-Policy")
		delete(h, "Ratelimit")
	}
	h["Ratelimit-Policy"] = append(h["Ratelimit-Policy"], rules.headers[i])
	h["Ratelimit"] = append(h["Ratelimit"], v.Header(rule.Policy.Name))
	if v.Allowed {
		return nil
	}
	route := cmp.Or(dest.service, dest.route)
	g.rateLimited.WithLabelValues(route, rule.Policy.Name).Inc()
	g.rejectionsFor(route).limited.Add(1)
	share := ""
	if gateways > 1 {
		share = "this gateway's share (1 of " + strconv.Itoa(gateways) + ") of "
	}
	if rule.ByTenant {
		share += "the tenant's "
	}
	return status.New(status.Exhausted, "rate_limited", "this is over %s%d requests in %s", share, rule.Policy.Requests, rule.Policy.Per).
		With(status.DetailRetryAfter, limit.FormatRetryAfter(v.RetryAfter))
}

// acquireConcurrencySlot admits a request under the concurrency limit of a module or service. The caller must call the returned
// function with the response's HTTP status, which frees the request's slot.
func (g *Guard) acquireConcurrencySlot(ctx context.Context, target string, class limit.PriorityClass) (func(int), error) {
	if g.params.Concurrency == nil {
		return func(int) {}, nil
	}
	t, err := g.limiterFor(target).Acquire(ctx, class)
	if refused, ok := errors.AsType[*limit.RejectedError](err); ok {
		g.shed.WithLabelValues(target, class.String()).Inc()
		g.rejectionsFor(target).shed.Add(1)
		return nil, status.New(status.Unavailable, "crowded", "this service is overloaded").
			With(status.DetailHint, fmt.Sprintf("its adaptive limit is now %d requests at once; set gateway.shed to none to lift it", refused.Limit)).
			With(status.DetailRetryAfter, limit.FormatRetryAfter(refused.RetryAfter))
	}
	if err != nil {
		return nil, status.From(err)
	}
	return func(code int) { t.Done(outcomeFromStatus(ctx, code)) }, nil
}

// limiterFor returns the concurrency limiter for "module:NAME" or "service:NAME", and creates it on first use.
func (g *Guard) limiterFor(target string) *limit.ConcurrencyLimiter {
	c, ok := g.limiters.Load(target)
	if !ok {
		c, _ = g.limiters.LoadOrStore(target, limit.NewConcurrencyLimiter(*g.params.Concurrency))
	}
	return c.(*limit.ConcurrencyLimiter)
}

// outcomeFromStatus converts an HTTP status to a signal for the concurrency limiter: the backend served the request, was overloaded,
// or neither.
func outcomeFromStatus(ctx context.Context, code int) limit.RequestOutcome {
	switch {
	case code == 0, code == 499, code == http.StatusBadGateway, ctx.Err() != nil && code != http.StatusGatewayTimeout:
		return limit.Ignored
	case code == http.StatusServiceUnavailable, code == http.StatusGatewayTimeout:
		return limit.Dropped
	default:
		return limit.Served
	}
}

var (
	_ httpapi.Guard     = (*Guard)(nil)
	_ httpapi.Admission = (*Guard)(nil)
	_ proxy.Admission   = (*Guard)(nil)
)

// RateLimitNames returns the names of the rate limits that apply to a route, separated by commas. There may be several, because
// writes, reads and anonymous requests can each have their own limit.
func (g *Guard) RateLimitNames(c *routes.CompiledRoute) (names string) {
	rules := g.rules.Load()
	var seen []string
	add := func(dest *requestDestination) {
		if i := rules.matchingRuleIndex(dest); i >= 0 && !slices.Contains(seen, rules.rules[i].Policy.Name) {
			seen = append(seen, rules.rules[i].Policy.Name)
		}
	}
	for _, class := range []limit.PriorityClass{limit.Write, limit.Read, limit.Anonymous} {
		dest := proxiedRequestDestination(c, class)
		add(dest)
		if c.Tenant != nil && class != limit.Anonymous {
			dest.isForTenant = true
			add(dest)
		}
	}
	return strings.Join(seen, ", ")
}

// clientKey identifies the client for a rate limit: by API key, else by user, else by address.
func (g *Guard) clientKey(byAddress bool, principal contract.Principal, r *http.Request) limit.ClientKey {
	switch {
	case byAddress:
	case principal.Key != "":
		return limit.ClientKeyFromID("key", principal.Key)
	case principal.Subject != "":
		return limit.ClientKeyFromID("user", principal.Subject)
	}
	return limit.ClientKeyFromAddr(g.params.ClientAddr(r))
}
