package guard

import (
	"net/http"
	"slices"
	"strings"

	"holon/modules/gateway/internal/limit"
	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
)

// Rule is a rate limit and the requests that it applies to.
type Rule struct {
	Policy limit.Policy
	// For selects the requests that the rate limit applies to. An entry is module:NAME, route:ID or service:NAME, where the name may
	// end in *. An entry may also be "write", "read" or "anonymous". An empty list selects all requests.
	For []string
	// ByAddress counts requests by the client's address, even if the client is authenticated.
	ByAddress bool
	// ByTenant counts the requests of all members of a tenant together. A request counts against the first such limit that matches, and
	// also against the first of the others.
	ByTenant bool
}

// requestDestination describes where a request goes. The gateway uses it to find the rate limit that applies to the request.
type requestDestination struct {
	// module and route are the module's name and the route's ID, for a request that a module serves. service is the route's name, for
	// a request that is proxied.
	module, route, service string
	// policy is the name of the rate limit that the route's settings choose. If it is empty, the first rate limit that matches the
	// request applies.
	policy string
	class  limit.PriorityClass
	// isForTenant selects the rate limits with ByTenant, instead of the others.
	isForTenant bool
}

// matches reports whether a rate limit's selector, such as "module:shop" or "write", covers the request.
func (p *requestDestination) matches(selector string) bool {
	kind, pattern, named := strings.Cut(selector, ":")
	if !named {
		return selector == "*" || selector == p.class.String()
	}
	var name string
	switch kind {
	case "module":
		name = p.module
	case "route":
		name = p.route
	case "service":
		name = p.service
	}
	prefix, wildcard := strings.CutSuffix(pattern, "*")
	return name != "" && (name == pattern || wildcard && strings.HasPrefix(name, prefix))
}

// rateLimitRules is an immutable list of rate limits. It also holds each limit's precomputed RateLimit-Policy header.
type rateLimitRules struct {
	rules   []Rule
	headers []string
}

func newRateLimitRules(all []Rule) *rateLimitRules {
	r := &rateLimitRules{rules: all}
	for _, rule := range all {
		r.headers = append(r.headers, rule.Policy.Header())
	}
	return r
}

// matchingRuleIndex returns the index of the rate limit that applies to a request, or -1 if none does.
func (r *rateLimitRules) matchingRuleIndex(dest *requestDestination) int {
	for i := range r.rules {
		rule := &r.rules[i]
		if rule.ByTenant != dest.isForTenant {
			continue
		}
		if dest.policy != "" && !dest.isForTenant {
			if rule.Policy.Name == dest.policy {
				return i
			}
			continue
		}
		if len(rule.For) == 0 || slices.ContainsFunc(rule.For, dest.matches) {
			return i
		}
	}
	return -1
}

// writeMethods lists the HTTP methods that change data.
var writeMethods = []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}

// requestPriority derives the priority of a request from its principal, its method and its idempotency key.
func requestPriority(r *http.Request, principal contract.Principal) limit.PriorityClass {
	switch {
	case principal.Subject == "":
		return limit.Anonymous // regardless of the headers, so that a client cannot choose its class
	case r.Header.Get("Idempotency-Key") != "" && slices.Contains(writeMethods, r.Method):
		return limit.Write
	default:
		return limit.Read
	}
}

// priorityFromUnverifiedHeaders derives the priority of a request from its unverified headers. Verifying the token would cost more than
// rejecting the request, and a request with a false token gets no further than authentication.
func priorityFromUnverifiedHeaders(hints httpapi.AdmissionHints) limit.PriorityClass {
	switch {
	case !hints.Known:
		return limit.Anonymous
	case hints.Keyed:
		return limit.Write
	default:
		return limit.Read
	}
}

// IsValidRateLimitSelector reports whether selector is well-formed for choosing the requests of a rate limit. Examples are "module:shop",
// "route:ID", "service:api*" and "write".
func IsValidRateLimitSelector(selector string) bool {
	kind, name, named := strings.Cut(selector, ":")
	if !named {
		return slices.Contains([]string{"*", limit.Write.String(), limit.Read.String(), limit.Anonymous.String(), limit.Critical.String()}, selector)
	}
	return slices.Contains([]string{"module", "route", "service"}, kind) && name != ""
}

// proxiedRequestDestination describes a request to a proxied route, in the form that rate limits are matched against.
func proxiedRequestDestination(c *routes.CompiledRoute, class limit.PriorityClass) *requestDestination {
	p := &requestDestination{service: c.Name, policy: c.RateLimit, class: class}
	if c.ToHandler {
		p.module = c.Service
	}
	return p
}

// classByPriority maps the values of a route's priority setting to the limiter's priority classes. "auto" is missing, because its
// class depends on the request.
var classByPriority = map[string]limit.PriorityClass{
	routes.PriorityCritical: limit.Critical, routes.PriorityWrite: limit.Write, routes.PriorityRead: limit.Read, routes.PriorityAnonymous: limit.Anonymous,
}

// proxiedRequestPriority returns the priority that a proxied route configures, or else derives one from the request.
func proxiedRequestPriority(r *http.Request, c *routes.CompiledRoute, principal contract.Principal) limit.PriorityClass {
	if class, ok := classByPriority[c.Priority]; ok {
		return class
	}
	return requestPriority(r, principal)
}
