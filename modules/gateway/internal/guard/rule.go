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

// place is what a request is for.
type place struct {
	// module and route are a module's, service is a route's to somewhere outside.
	module, route, service string
	// policy is the name of a rule that the route asks for, "" for the first that is for it.
	policy string
	class  limit.Class
}

// is reports whether a rule's word means the place.
func (p *place) is(word string) bool {
	kind, pattern, named := strings.Cut(word, ":")
	if !named {
		return word == "*" || word == p.class.String()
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
	prefix, open := strings.CutSuffix(pattern, "*")
	return name != "" && (name == pattern || open && strings.HasPrefix(name, prefix))
}

// rules are those of one moment, with the header of each.
type rules struct {
	all     []Rule
	headers []string
}

func newRules(all []Rule) *rules {
	r := &rules{all: all}
	for _, one := range all {
		r.headers = append(r.headers, one.Policy.Header())
	}
	return r
}

// of returns the index of the rule for a place, -1 for none.
func (r *rules) of(p *place) int {
	for i := range r.all {
		one := &r.all[i]
		if p.policy != "" {
			if one.Policy.Name == p.policy {
				return i
			}
			continue
		}
		if len(one.For) == 0 || slices.ContainsFunc(one.For, p.is) {
			return i
		}
	}
	return -1
}

// writing are the methods that change something.
var writing = []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}

// classOf is how important a request is that says nothing of it.
func classOf(r *http.Request, who contract.Principal) limit.Class {
	switch {
	case who.Subject == "":
		return limit.Anonymous // whatever else it says: a class is not for its client to choose
	case r.Header.Get("Idempotency-Key") != "" && slices.Contains(writing, r.Method):
		return limit.Write
	default:
		return limit.Read
	}
}

// claimed is how important a request says it is. To look at its token would cost more than to refuse it, and with a wrong one
// it comes no further than to where tokens are looked at.
func claimed(says web.Claim) limit.Class {
	switch {
	case !says.Known:
		return limit.Anonymous
	case says.Keyed:
		return limit.Write
	default:
		return limit.Read
	}
}

// Means reports whether a word of Rule.For says anything.
func Means(word string) bool {
	kind, name, named := strings.Cut(word, ":")
	if !named {
		return slices.Contains([]string{"*", limit.Write.String(), limit.Read.String(), limit.Anonymous.String(), limit.Critical.String()}, word)
	}
	return slices.Contains([]string{"module", "route", "service"}, kind) && name != ""
}

// placeOf is what requests of a route are for.
func placeOf(c *routes.Compiled, class limit.Class) *place {
	p := &place{service: c.Name, policy: c.RateLimit, class: class}
	if c.ToHandler {
		p.module = c.Service
	}
	return p
}

// name is what metrics call the place.
func (p *place) name() string {
	if p.service != "" {
		return p.service
	}
	return p.route
}

// classFor is how important a request to a service outside is.
func classFor(r *http.Request, c *routes.Compiled, who contract.Principal) limit.Class {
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
		return classOf(r, who)
	}
}
