package admin

import (
	"slices"
	"strings"

	"holon/cmd/internal/program"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// ProgramDescription is the reply of GET /program. It lists what the program's modules declare, wherever they run.
type ProgramDescription struct {
	Modules []ProgramModule `json:"modules"`
	// API is nil if the node runs no gateway. The modules then have no routes in this reply.
	API *PublicAPI `json:"api,omitempty"`
	// Match is set if the query has the parameters "method" and "path".
	Match *RequestMatch `json:"match,omitempty"`
}

// ProgramModule lists what one module declares.
type ProgramModule struct {
	Name    string              `json:"name"`
	About   string              `json:"about"`
	Methods []MethodDescription `json:"methods"`
	Routes  []RouteDescription  `json:"routes"`
	Topics  []TopicDescription  `json:"topics"`
}

// PublicAPI says how clients reach a gateway.
type PublicAPI struct {
	// Scheme is http or https.
	Scheme string `json:"scheme"`
	// Address is the address that the public port listens on, or the path of a Unix socket. It is empty if the port is closed.
	Address    string `json:"address"`
	ServesDocs bool   `json:"serves_docs"`
	// TokenScheme is the word before a token in the Authorization header, such as Bearer.
	TokenScheme string `json:"token_scheme"`
}

// RequestMatch says which route of a gateway takes a request. If ProxyRoute is set, no route that a module declares in code takes it.
type RequestMatch struct {
	ModuleRouteMatch
	ProxyRoute *gatewaystatus.RouteState `json:"proxy_route,omitempty"`
}

// MethodDescription describes a method of a module's contract.
type MethodDescription struct {
	Name       string   `json:"name"`
	Idempotent bool     `json:"idempotent"`
	Callers    []string `json:"callers"`
	// Granted and Allowed list the extra modules that the program permits to call the method. A module in Granted calls with an
	// admin's rights. A module in Allowed calls with the rights of the user who made the request.
	Granted []string `json:"granted,omitempty"`
	Allowed []string `json:"allowed,omitempty"`
}

// RouteDescription describes an HTTP route of a module. For a module that is an http.Handler, Method is "*" and Path is its prefix.
type RouteDescription struct {
	Method         string `json:"method"`
	Path           string `json:"path"`
	Public         bool   `json:"public"`
	IdempotencyKey bool   `json:"keyed"`
	// SignInOptional is true if the route accepts anonymous requests, but still identifies a user who is signed in. If Roles is not
	// empty, the user needs one of these roles.
	SignInOptional bool     `json:"knows,omitempty"`
	Roles          []string `json:"roles,omitempty"`
	// Tenant is nil if the route has no rule for tenants.
	Tenant *gatewaystatus.TenantRule `json:"tenant,omitempty"`
}

// TopicDescription describes a topic that a module publishes.
type TopicDescription struct {
	Name        string   `json:"name"`
	Schema      int      `json:"schema"`
	Subscribers []string `json:"subscribers"`
	// Watchers are the modules that receive the topic's events live, without storage or retries.
	Watchers []string `json:"watchers,omitempty"`
	// Public is true if the topic's events may be forwarded to an external broker. Inbound is true if its events may come from one.
	Public  bool `json:"public,omitempty"`
	Inbound bool `json:"inbound,omitempty"`
}

// DescribeRoutes describes a module's HTTP routes. Only a gateway knows them, so the list is empty if api is nil.
func DescribeRoutes(m kernel.Module, api *httpapi.API) []RouteDescription {
	out := []RouteDescription{}
	if api == nil {
		return out
	}
	if m.HTTP != nil {
		rule := (*gatewaystatus.TenantRule)(httpapi.TenantRuleOrNil(m.HTTP.Tenant))
		for _, prefix := range m.HTTP.Prefixes() {
			out = append(out, RouteDescription{Method: "*", Path: prefix, Public: m.HTTP.Access == web.Public, Tenant: rule})
		}
	}
	for _, r := range api.Routes() {
		if r.Module == m.Name {
			out = append(out, DescribeRoute(r))
		}
	}
	return out
}

// DescribeRoute describes a route that a module declares in code.
func DescribeRoute(r httpapi.RouteInfo) RouteDescription {
	d := RouteDescription{Method: r.Method, Path: r.Path, Public: r.Access == web.Public, IdempotencyKey: r.Keyed, SignInOptional: r.Knows}
	d.Tenant = (*gatewaystatus.TenantRule)(r.Tenant)
	if r.Roles != "" {
		d.Roles = strings.Split(r.Roles, ",")
	}
	return d
}

// DescribeMethods describes the methods of a module's contract, and who may call them.
func DescribeMethods(m kernel.Module) []MethodDescription {
	out := []MethodDescription{}
	for _, info := range m.Contract.Infos() {
		d := MethodDescription{Name: info.Name, Idempotent: info.Idempotent}
		for _, caller := range info.Callers {
			d.Callers = append(d.Callers, string(caller))
		}
		d.Granted, d.Allowed = modulesAllowedToCall(m.Grants, info.Name), modulesAllowedToCall(m.Allows, info.Name)
		out = append(out, d)
	}
	return out
}

// modulesAllowedToCall returns the modules that the given permissions allow to call a method.
func modulesAllowedToCall(list []kernel.Grant, method string) (callers []string) {
	for _, g := range list {
		if g.Method.Info().Name == method {
			callers = append(callers, g.To...)
		}
	}
	return callers
}

// DescribeTopics describes the topics that a module publishes, sorted by name. The module's outlets count as subscribers.
func DescribeTopics(m kernel.Module, p program.Program, outlets []OutletStatus) []TopicDescription {
	out := []TopicDescription{}
	for _, t := range m.Contract.Topics {
		d := TopicDescription{Name: t.Info().Name, Schema: t.Info().Schema, Subscribers: []string{}}
		d.Public, d.Inbound = hasTopic(m.Public, d.Name), hasTopic(m.Inbound, d.Name)
		for _, o := range outlets {
			if slices.Contains(o.Topics, d.Name) {
				d.Subscribers = append(d.Subscribers, o.SubscriberName())
			}
		}
		for _, other := range p.Modules {
			for _, s := range other.Subscribers {
				if hasTopic(s.Topics, d.Name) {
					d.Subscribers = append(d.Subscribers, s.Name)
				}
			}
			if hasTopic(other.Watches, d.Name) || other.Routes != nil && hasTopic(other.RouteWatches, d.Name) {
				d.Watchers = append(d.Watchers, other.Name)
			}
		}
		slices.Sort(d.Subscribers)
		slices.Sort(d.Watchers)
		out = append(out, d)
	}
	slices.SortFunc(out, func(x, y TopicDescription) int { return strings.Compare(x.Name, y.Name) })
	return out
}

func hasTopic(topics []contract.AnyTopic, name string) bool {
	return slices.ContainsFunc(topics, func(t contract.AnyTopic) bool { return t.Info().Name == name })
}
