package guard

import (
	"context"
	"errors"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holon/modules/gateway/internal/limit"
	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// Params are what a guard needs.
type Params struct {
	// Keys is how many clients are counted, see limit.NewRates.
	Keys int
	// Gateways is how many gateways share the clients; nil means one.
	Gateways func() int
	// Client is the address of whoever asks.
	Client func(*http.Request) netip.Addr
	// Crowd bounds the requests that one target has at once; nil bounds none.
	Crowd *limit.Params
	// Modules says that modules are bounded too, not only services outside.
	Modules bool
	// Node bounds all requests together by what this process can do; nil bounds none.
	Node *limit.Node
	// Now may be nil.
	Now     func() time.Time
	Metrics *Metrics
}

// Guard is safe for concurrent use.
type Guard struct {
	params Params
	rates  *limit.Rates
	rules  atomic.Pointer[rules]
	// targets are *limit.Concurrency by module or service.
	targets sync.Map
	// refused are *refused by the name of a place, and of a target.
	refused sync.Map
}

// New returns a guard without rules. Its error is that of Params.Crowd.
func New(p Params) (*Guard, error) {
	if p.Crowd != nil {
		if err := p.Crowd.Validate(); err != nil {
			return nil, err
		}
	}
	if p.Gateways == nil {
		p.Gateways = func() int { return 1 }
	}
	if p.Now == nil {
		p.Now = time.Now
	}
	g := &Guard{params: p, rates: limit.NewRates(p.Keys)}
	g.rules.Store(newRules(nil))
	return g, nil
}

// Load exchanges the rules.
func (g *Guard) Load(all []Rule) { g.rules.Store(newRules(all)) }

// Busy reports whether a request has to Come. One that need not has been admitted.
func (g *Guard) Busy() bool { return !g.params.Node.TryEnter() }

// Come is asked first of all, when nobody knows yet who asks.
func (g *Guard) Come(says web.Claim, leaving <-chan struct{}) (at int64, ok bool) {
	return 0, g.params.Node.Enter(claimed(says), time.Now(), leaving)
}

// Leave has nothing to give back: a request takes room only while it waits for a core.
func (g *Guard) Leave(int64) {}

// Admit is for the routes of modules.
func (g *Guard) Admit(h http.Header, r *http.Request, route *web.RouteInfo, who contract.Principal) error {
	via := routes.Via(r.Context())
	if !who.Covers("module", route.Module) && !who.Covers("route", route.ID) && (via == "" || !who.Covers("service", via)) &&
		(route.Scope == "" || !who.Holds(route.Scope)) {
		hint := "it lacks the scope module:" + route.Module + " or route:" + route.ID
		if route.Scope != "" {
			hint = "it lacks the scope " + route.Scope + ":NAME, for what it is about"
		}
		return status.New(status.PermissionDenied, "out_of_scope", "the API key is not for this route").
			With(status.DetailHint, hint).With(status.DetailTokenFault, web.FaultScope)
	}
	return g.count(h, r, &place{module: route.Module, route: route.ID, class: classOf(r, who)}, who)
}

// Enter is for the routes of modules. Those that ask no module take no room of any.
func (g *Guard) Enter(ctx context.Context, r *http.Request, route *web.RouteInfo, who contract.Principal) (func(int), error) {
	if route.Alone || !g.params.Modules {
		return func(int) {}, nil
	}
	return g.enter(ctx, "module:"+route.Module, classOf(r, who))
}

// AdmitOut is for routes to services outside, and to modules that are handlers.
func (g *Guard) AdmitOut(h http.Header, r *http.Request, c *routes.Compiled, who contract.Principal) error {
	return g.count(h, r, placeOf(c, classFor(r, c, who)), who)
}

// EnterOut is like AdmitOut.
func (g *Guard) EnterOut(ctx context.Context, r *http.Request, c *routes.Compiled, who contract.Principal) (func(int), error) {
	if c.ToHandler && !g.params.Modules {
		return func(int) {}, nil
	}
	return g.enter(ctx, c.Scope(), classFor(r, c, who))
}

// count counts a request against its client's limit.
func (g *Guard) count(h http.Header, r *http.Request, p *place, who contract.Principal) error {
	all := g.rules.Load()
	i := all.of(p)
	if i < 0 {
		return nil
	}
	rule := &all.all[i]
	gateways := max(g.params.Gateways(), 1)
	v := g.rates.Take(rule.Policy, g.keyOf(rule.ByAddress, who, r), gateways, g.params.Now())
	h["Ratelimit-Policy"] = []string{all.headers[i]}
	h["Ratelimit"] = []string{v.Header(rule.Policy.Name)}
	if v.Allowed {
		return nil
	}
	g.params.Metrics.limits.WithLabelValues(p.name(), rule.Policy.Name).Inc()
	g.refusedAt(p.name()).limited.Add(1)
	share := ""
	if gateways > 1 {
		share = "this gateway's share (1 of " + strconv.Itoa(gateways) + ") of "
	}
	return status.New(status.Exhausted, "rate_limited", "this is over %s%d requests in %s", share, rule.Policy.Requests, rule.Policy.Per).
		With(status.DetailRetryAfter, limit.RetryAfter(v.RetryAfter))
}

// enter asks whether the target has room.
func (g *Guard) enter(ctx context.Context, target string, class limit.Class) (func(int), error) {
	if g.params.Crowd == nil {
		return func(int) {}, nil
	}
	t, err := g.target(target).Acquire(ctx, class)
	if refused, ok := errors.AsType[*limit.Refused](err); ok {
		g.params.Metrics.sheds.WithLabelValues(target, class.String()).Inc()
		g.refusedAt(target).shed.Add(1)
		return nil, status.New(status.Unavailable, "crowded", "this service is overloaded").
			With(status.DetailRetryAfter, limit.RetryAfter(refused.RetryAfter))
	}
	if err != nil {
		return nil, status.From(err)
	}
	return func(code int) { t.Done(outcomeOf(ctx, code)) }, nil
}

func (g *Guard) target(name string) *limit.Concurrency {
	if c, ok := g.targets.Load(name); ok {
		return c.(*limit.Concurrency)
	}
	c, err := limit.NewConcurrency(*g.params.Crowd)
	if err != nil {
		panic(err) // New has checked the parameters
	}
	kept, _ := g.targets.LoadOrStore(name, c)
	return kept.(*limit.Concurrency)
}

// outcomeOf is what an answer's status says of its target.
func outcomeOf(ctx context.Context, code int) limit.Outcome {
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
	_ web.Guard       = (*Guard)(nil)
	_ web.Admission   = (*Guard)(nil)
	_ proxy.Admission = (*Guard)(nil)
)

// LimitOf names the rate limits that requests of a route come under, by what kind of requests they are.
func (g *Guard) LimitOf(c *routes.Compiled) (names string) {
	all := g.rules.Load()
	var seen []string
	for _, class := range []limit.Class{limit.Write, limit.Read, limit.Anonymous} {
		if i := all.of(placeOf(c, class)); i >= 0 && !slices.Contains(seen, all.all[i].Policy.Name) {
			seen = append(seen, all.all[i].Policy.Name)
		}
	}
	return strings.Join(seen, ", ")
}

// keyOf is whose requests are counted together.
func (g *Guard) keyOf(byAddress bool, who contract.Principal, r *http.Request) limit.Key {
	switch {
	case byAddress:
	case who.Key != "":
		return limit.Named("key", who.Key)
	case who.Subject != "":
		return limit.Named("user", who.Subject)
	}
	return limit.Network(g.params.Client(r))
}
