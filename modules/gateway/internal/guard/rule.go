package guard

import (
	"net/http"
	"slices"
	"strings"

	"holon/modules/gateway/internal/limit"
	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/web"
)

// Rule limits how often each client may ask for certain routes.
type Rule struct {
	Policy limit.Policy
	// For are what it is for: module:NAME, route:ID, service:NAME, where a name may end in *, or a class: write, read,
	// anonymous. None means everything.
	For []string
	// ByAddress counts by the client's address, also where it is known who asks.
	ByAddress bool
}

// destination is what a request is for.
type destination struct {
	// module and route are a module's, service is a route's to somewhere outside.
	module, route, service string
	// policy is the name of a rule that the route asks for, "" for the first that is for it.
	policy string
	class  limit.Class
}

// matches reports whether a rule's word means the place.
func (p *destination) matches(selector string) bool {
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

// ruleSet are those of one moment, with the header of each.
type ruleSet struct {
	rules   []Rule
	headers []string
}

func newRuleSet(all []Rule) *ruleSet {
	r := &ruleSet{rules: all}
	for _, rule := range all {
		r.headers = append(r.headers, rule.Policy.Header())
	}
	return r
}

// indexFor returns the index of the rule for a place, -1 for none.
func (r *ruleSet) indexFor(p *destination) int {
	for i := range r.rules {
		rule := &r.rules[i]
		if p.policy != "" {
			if rule.Policy.Name == p.policy {
				return i
			}
			continue
		}
		if len(rule.For) == 0 || slices.ContainsFunc(rule.For, p.matches) {
			return i
		}
	}
	return -1
}

// writeMethods are the methods that change something.
var writeMethods = []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}

// requestClass is how important a request is that says nothing of it.
func requestClass(r *http.Request, principal contract.Principal) limit.Class {
	switch {
	case principal.Subject == "":
		return limit.Anonymous // whatever else it says: a class is not for its client to choose
	case r.Header.Get("Idempotency-Key") != "" && slices.Contains(writeMethods, r.Method):
		return limit.Write
	default:
		return limit.Read
	}
}

// claimedClass is how important a request says it is. To look at its token would cost more than to refuse it, and with a wrong one
// it comes no further than to where tokens are looked at.
func claimedClass(claim web.Claim) limit.Class {
	switch {
	case !claim.Known:
		return limit.Anonymous
	case claim.Keyed:
		return limit.Write
	default:
		return limit.Read
	}
}

// ValidSelector reports whether a word of Rule.For says anything.
func ValidSelector(selector string) bool {
	kind, name, named := strings.Cut(selector, ":")
	if !named {
		return slices.Contains([]string{"*", limit.Write.String(), limit.Read.String(), limit.Anonymous.String(), limit.Critical.String()}, selector)
	}
	return slices.Contains([]string{"module", "route", "service"}, kind) && name != ""
}

// proxyDestination is what requests of a route are for.
func proxyDestination(c *routes.Compiled, class limit.Class) *destination {
	p := &destination{service: c.Name, policy: c.RateLimit, class: class}
	if c.ToHandler {
		p.module = c.Service
	}
	return p
}

// metricLabel is what metrics call the place.
func (p *destination) metricLabel() string {
	if p.service != "" {
		return p.service
	}
	return p.route
}

// proxyRequestClass is how important a request to a service outside is.
func proxyRequestClass(r *http.Request, c *routes.Compiled, principal contract.Principal) limit.Class {
	switch c.Priority {
	case routes.PriorityCritical:
		return limit.Critical
	case routes.PriorityWrite:
		return limit.Write
	case routes.PriorityRead:
		return limit.Read
	case routes.PriorityAnonymous:
		return limit.Anonymous
	default:
		return requestClass(r, principal)
	}
}
