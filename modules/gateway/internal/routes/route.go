package routes

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"holon/configs"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/versions"
)

// Route is one item of gateway.routes. It defines which requests match, where they go, and which rules apply to them.
type Route struct {
	Name    string   `yaml:"name" help:"name of the route; used in metrics, listings and scopes (service:NAME); must be unique"`
	Hosts   []string `yaml:"hosts" help:"host names that the route matches; *.example.com matches all subdomains; empty means any host"`
	Path    string   `yaml:"path" help:"path pattern, as for Go's ServeMux, such as /shop/{rest...}; if two routes match, the more specific one wins"`
	Methods []string `yaml:"methods" help:"HTTP methods that the route matches; GET includes HEAD; empty means all"`

	Service   string     `yaml:"service" help:"module or registered service that serves the route, instead of upstreams; a module serves it through its public routes"`
	Upstreams []Upstream `yaml:"upstreams" help:"addresses of the service's instances"`
	Version   string     `yaml:"version" help:"versions that get requests; latest, an exact version, or a constraint such as ^1.2; empty means any"`
	Weights   []Weight   `yaml:"weights" help:"each version's share of the requests; a version that is not listed gets none"`
	Guard     bool       `yaml:"guard" help:"stop sending requests to a version that fails clearly more often than another; see holon canary ls"`

	IdleTimeout time.Duration `yaml:"idle_timeout" help:"how long an idle connection to the service stays open; set it well below the service's own limit; a shorter Keep-Alive: timeout=… from the service wins; 0 keeps no idle connections"`

	Strip   string `yaml:"strip" help:"prefix to remove from the path before forwarding; the upstream gets it in X-Forwarded-Prefix"`
	Rewrite string `yaml:"rewrite" help:"path to forward instead of the request's; it may use the {names} of the pattern; cannot be combined with strip"`
	// EncodedSlashes allows %2F in paths. It is rejected by default, because some servers treat it as a separator.
	EncodedSlashes bool     `yaml:"encoded_slashes" help:"forward %2F in a path unchanged; RabbitMQ, GitLab and npm need this"`
	RawPaths       bool     `yaml:"raw_paths" help:"forward paths with //, backslashes, ;/ or twice-encoded slashes unchanged; includes encoded_slashes"`
	PassHeaders    []string `yaml:"pass_headers" help:"headers to forward although a client could forge them, such as X-HTTP-Method-Override, X-User or X-Real-IP"`
	KeepRedirects  bool     `yaml:"keep_redirects" help:"leave the headers Location, Content-Location and Refresh unchanged; otherwise they are rewritten to the gateway's paths"`
	// KeepHost forwards the client's Host header. By default the upstream receives its own host name.
	KeepHost bool `yaml:"keep_host" help:"forward the client's Host header; otherwise the upstream gets its own host name"`

	Timeout time.Duration `yaml:"timeout" help:"how long the service may be silent; it applies from the end of the request to the start of the response, and to each pause in the response"`
	MaxBody configs.Bytes `yaml:"max_body" help:"maximum size of a request body"`
	Streams bool          `yaml:"streams" help:"forward bodies as they arrive, without a time limit; for uploads and server-sent events"`
	Upgrade bool          `yaml:"upgrade" help:"allow clients to upgrade to a WebSocket"`
	GRPC    bool          `yaml:"grpc" help:"treat the service as a gRPC server; calls use HTTP/2, may stream, are not limited by max_body, and run until their own deadline"`

	Auth         string   `yaml:"auth" help:"who may use the route; none means everyone, and any means clients with a valid token or API key"`
	Roles        []string `yaml:"roles" help:"roles that give access; a client needs one of them"`
	Scopes       []string `yaml:"scopes" help:"scopes that the route requires; a client needs all of them"`
	ForwardToken bool     `yaml:"forward_token" help:"forward the client's Authorization header even if the gateway has used it"`

	RateLimit string `yaml:"rate_limit" help:"name of the rate limit to apply, from gateway.rate_limits; empty means the first that matches this route"`
	Priority  string `yaml:"priority" help:"priority under overload; critical, write, read, anonymous or auto; auto depends on the method and the client"`
	Retry     Retry  `yaml:"retry"`
	CORS      CORS   `yaml:"cors"`
}

// Upstream is one instance of a proxied service.
type Upstream struct {
	URL     string `yaml:"url" help:"URL of the instance, as http://host:port; the default port is 80, or 443 for https; on a route with grpc, h2c:// means http://; a path is prepended to each request's path"`
	Version string `yaml:"version" help:"semantic version of the instance"`
	Check   Check  `yaml:"check" like:"health,health_check,healthcheck"`
}

// Check configures the health check of an upstream. Without HTTP, TCP or GRPC, the upstream is not checked.
type Check struct {
	HTTP        string        `yaml:"http" help:"path to request as the health check; the upstream is healthy if it responds with 2xx"`
	TCP         bool          `yaml:"tcp" help:"only check that a TCP connection can be opened, instead of http"`
	GRPC        bool          `yaml:"grpc" help:"check with grpc.health.v1, instead of http"`
	GRPCService string        `yaml:"grpc_service" help:"service name for the grpc check; empty means the whole server"`
	Every       time.Duration `yaml:"every" help:"interval between checks"`
	Rise        int           `yaml:"rise" help:"number of passed checks in a row after which an upstream gets requests again"`
	Fall        int           `yaml:"fall" help:"number of failed checks in a row after which an upstream is chosen last"`
}

// defaultCheck has the default timing of a health check, and enables none.
var defaultCheck = Check{Every: 10 * time.Second, Rise: 2, Fall: 3}

// Defaults sets the default values, before the configuration is read.
func (u *Upstream) Defaults() { u.Check = defaultCheck }

// Weight is the share of a route's requests that one version receives.
type Weight struct {
	Version string `yaml:"version" help:"version that the weight applies to"`
	Weight  int    `yaml:"weight" help:"share of the requests, relative to the sum of all weights; 0 means no requests"`
}

// Retry configures which failed requests the gateway may resend to another upstream, at the risk that they are processed twice. A
// request that reached no upstream is always sent again.
type Retry struct {
	Methods []string `yaml:"methods" help:"HTTP methods that may be retried"`
	Keys    bool     `yaml:"keys" help:"also retry requests with an Idempotency-Key; set it only if the service handles each key once"`
	Off     bool     `yaml:"off" help:"never retry a request that an upstream may have received"`
}

// CORS configures which cross-origin requests browsers may make.
type CORS struct {
	Origins     []string      `yaml:"origins" help:"origins that may use the route from a browser, exactly as browsers send them; empty allows no other origin"`
	Methods     []string      `yaml:"methods" help:"methods that these origins may use; empty means the route's methods"`
	Headers     []string      `yaml:"headers" help:"request headers that these origins may send; empty means the headers that modules accept, such as Authorization and Content-Type"`
	Expose      []string      `yaml:"expose" help:"response headers that these origins may read; empty means the headers of the gateway and its modules, such as Retry-After"`
	Credentials bool          `yaml:"credentials" help:"allow these origins to send cookies and other credentials"`
	MaxAge      time.Duration `yaml:"max_age" help:"how long a browser may cache the response to a preflight request"`
}

// Defaults sets the default values, before the configuration is read.
func (r *Route) Defaults() {
	r.Timeout = 10 * time.Second
	r.IdleTimeout = time.Second
	r.MaxBody = configs.MiB
	r.Auth = AuthAny
	r.Priority = PriorityAuto
	r.Retry.Methods = []string{http.MethodGet, http.MethodHead, http.MethodOptions}
	r.CORS.Defaults()
}

// Defaults sets the default values, before the configuration is read.
func (c *CORS) Defaults() { c.MaxAge = 10 * time.Minute }

// Web converts the CORS settings to the type that package web uses. It returns nil if no origins are allowed.
func (c CORS) Web() *httpapi.CORS {
	if len(c.Origins) == 0 {
		return nil
	}
	return new(httpapi.CORS(c))
}

// The values of Route.Auth.
const (
	AuthNone = "none"
	AuthAny  = "any"
)

// The values of Route.Priority.
const (
	PriorityAuto      = "auto"
	PriorityCritical  = "critical"
	PriorityWrite     = "write"
	PriorityRead      = "read"
	PriorityAnonymous = "anonymous"
)

// Passes reports whether the route's pass_headers setting lets clients send this header to the upstream.
func (r *Route) Passes(name string) bool {
	return slices.ContainsFunc(r.PassHeaders, func(own string) bool { return strings.EqualFold(own, name) })
}

// Warning describes a setting of the route that is valid but probably a mistake. It returns "" if there is none.
func (r *Route) Warning() string {
	return cmp.Or(r.grpcWarning(), r.canaryGuardWarning())
}

// grpcWarning warns of a path that names a gRPC service but no method.
func (r *Route) grpcWarning() string {
	service := strings.Trim(r.Path, "/")
	if !r.GRPC || service == "" || strings.Contains(service, "/") || strings.HasSuffix(service, "...}") {
		return ""
	}
	return fmt.Sprintf("route %s: no gRPC call has the path %s, which lacks the method: write /%s/{method}", r.Name, r.Path, service)
}

// canaryGuardWarning returns a warning if the route's `guard` setting has no effect. The setting compares the failure rates of a
// service's versions, so at least two versions must get traffic. This is not an error, because a single version is normal at the end
// of a rollout.
func (r *Route) canaryGuardWarning() string {
	if !r.Guard {
		return ""
	}
	c := &CompiledRoute{Route: *r}
	targets := c.StaticTargets()
	if r.Service != "" { // instances of any version may register later
		if _, exact := versions.Canonical(r.Version); len(r.Weights) == 0 && !exact && r.Version != "latest" {
			return ""
		}
		for _, w := range r.Weights {
			targets = append(targets, Target{Version: canonicalVersion(w.Version)})
		}
	}
	_, shares := c.ChooseTargets(targets)
	if len(slices.DeleteFunc(shares, func(w Weight) bool { return w.Weight == 0 })) > 1 {
		return ""
	}
	return fmt.Sprintf("route %s: guard has no effect until two versions get requests: give each a weight above 0, and a version setting that admits both", r.Name)
}
