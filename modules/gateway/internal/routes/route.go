package routes

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"holon/configs"
	"holon/transport/versions"
	"holon/transport/web"
)

// Route is one item of gateway.routes. It defines which requests match, where they go, and which rules apply to them.
type Route struct {
	Name    string   `yaml:"name" help:"its name in metrics, scopes (service:NAME) and every listing; unique"`
	Hosts   []string `yaml:"hosts" help:"host names it is for, *.example.com for all below; none means any host"`
	Path    string   `yaml:"path" help:"pattern in the form of Go's ServeMux, such as /shop/{rest...}; the more specific of two wins"`
	Methods []string `yaml:"methods" help:"methods it takes, GET with HEAD; none means all"`

	Service   string     `yaml:"service" help:"who serves it, in the place of upstreams: a module, by its public routes, or a service whose instances lease (see the registry)"`
	Upstreams []Upstream `yaml:"upstreams" help:"where the service runs"`
	Version   string     `yaml:"version" help:"which versions serve: latest, an exact one or a constraint such as ^1.2; empty means any"`
	Weights   []Weight   `yaml:"weights" help:"how requests are shared among versions; one that is not named gets none"`
	Guard     bool       `yaml:"guard" help:"whether a version that fails clearly more than another loses its requests; see holon canary ls"`

	IdleTimeout time.Duration `yaml:"idle_timeout" help:"after what time a connection to the service that is not in use is given up; well before the service closes it. A service that says less (Keep-Alive: timeout=…) is heeded; 0 keeps none"`

	Strip   string `yaml:"strip" help:"beginning that is cut from the path before it is sent on; the upstream is told of it in X-Forwarded-Prefix"`
	Rewrite string `yaml:"rewrite" help:"path that is sent on, with {names} of the pattern; not together with strip"`
	// EncodedSlashes allows %2F in paths. It is rejected by default, because some servers treat it as a separator.
	EncodedSlashes bool     `yaml:"encoded_slashes" help:"whether the service means %2F in a path, as RabbitMQ, GitLab and npm do; it gets it as it was sent"`
	RawPaths       bool     `yaml:"raw_paths" help:"whether the service also gets paths with //, backslashes, ;/ or twice-encoded slashes, as they were sent; includes encoded_slashes"`
	PassHeaders    []string `yaml:"pass_headers" help:"headers that reach the service although a client could forge them, such as X-HTTP-Method-Override, X-User or X-Real-IP"`
	KeepRedirects  bool     `yaml:"keep_redirects" help:"whether Location, Content-Location and Refresh stay as the service wrote them, instead of being changed to the gateway's paths"`
	// KeepHost forwards the client's Host header. By default the upstream receives its own host name.
	KeepHost bool `yaml:"keep_host" help:"whether the upstream gets the client's Host instead of its own"`

	Timeout time.Duration `yaml:"timeout" help:"how long the service may be silent, from the end of the request until its answer begins and within the answer"`
	MaxBody configs.Bytes `yaml:"max_body" help:"size of a request's body"`
	Streams bool          `yaml:"streams" help:"whether bodies are passed on as they arrive, without a time limit: uploads, server-sent events"`
	Upgrade bool          `yaml:"upgrade" help:"whether a client may change to a WebSocket"`
	GRPC    bool          `yaml:"grpc" help:"whether the service speaks gRPC: calls go to it by HTTP/2 and may stream, without max_body and until their own deadline"`

	Auth         string   `yaml:"auth" help:"who may use it: none means everyone, any means clients with a valid token or API key"`
	Roles        []string `yaml:"roles" help:"roles of which one is needed"`
	Scopes       []string `yaml:"scopes" help:"scopes of which all are needed"`
	ForwardToken bool     `yaml:"forward_token" help:"whether the upstream gets the client's Authorization header where the gateway has used it"`

	RateLimit string `yaml:"rate_limit" help:"name of one of gateway.rate_limits; empty takes the first that is for this route"`
	Priority  string `yaml:"priority" help:"priority under overload: critical, write, read, anonymous, or auto, which depends on method and client"`
	Retry     Retry  `yaml:"retry"`
	CORS      CORS   `yaml:"cors"`
}

// Upstream is one instance of a proxied service.
type Upstream struct {
	URL     string `yaml:"url" help:"http://host:port of it, by default port 80, or 443 with https; h2c:// is http:// for a route with grpc; a path is put before that of requests"`
	Version string `yaml:"version" help:"its version, as semver has it"`
	Check   Check  `yaml:"check" like:"health,health_check,healthcheck"`
}

// Check configures the health check of an upstream. Without HTTP, TCP or GRPC, the upstream is not checked.
type Check struct {
	HTTP        string        `yaml:"http" help:"path on the upstream that answers 2xx when all is well"`
	TCP         bool          `yaml:"tcp" help:"whether a connection is enough, in the place of http"`
	GRPC        bool          `yaml:"grpc" help:"whether to ask grpc.health.v1, in the place of http"`
	GRPCService string        `yaml:"grpc_service" help:"service that a grpc check asks about; empty means the whole server"`
	Every       time.Duration `yaml:"every" help:"time between two checks"`
	Rise        int           `yaml:"rise" help:"after how many passed checks in a row it gets requests again"`
	Fall        int           `yaml:"fall" help:"after how many failed checks in a row it is chosen last"`
}

// defaultCheck has the default timing of a health check, and enables none.
var defaultCheck = Check{Every: 10 * time.Second, Rise: 2, Fall: 3}

// Defaults sets the default values, before the configuration is read.
func (u *Upstream) Defaults() { u.Check = defaultCheck }

// Weight is the share of a route's requests that one version receives.
type Weight struct {
	Version string `yaml:"version" help:"version"`
	Weight  int    `yaml:"weight" help:"share, beside the sum of all; 0 gets no requests"`
}

// Retry configures which failed requests the gateway may resend to another upstream, at the risk that they are processed twice. A
// request that reached no upstream is always sent again.
type Retry struct {
	Methods []string `yaml:"methods" help:"methods that may be repeated"`
	Keys    bool     `yaml:"keys" help:"whether the service handles a request with an Idempotency-Key only once, so that it may be repeated"`
	Off     bool     `yaml:"off" help:"whether requests that an upstream may have received are never repeated"`
}

// CORS configures which cross-origin requests browsers may make.
type CORS struct {
	Origins     []string      `yaml:"origins" help:"origins that may, exactly as browsers send them; none means that no other may"`
	Methods     []string      `yaml:"methods" help:"methods that they may use; none means those of the route"`
	Headers     []string      `yaml:"headers" help:"headers that they may send; none means those that modules take, such as Authorization and Content-Type"`
	Expose      []string      `yaml:"expose" help:"headers of answers that they may read; none means those of the gateway and its modules, such as Retry-After"`
	Credentials bool          `yaml:"credentials" help:"whether they may send cookies and tokens of their own"`
	MaxAge      time.Duration `yaml:"max_age" help:"how long a browser may remember what it was told"`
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
func (c CORS) Web() *web.CORS {
	if len(c.Origins) == 0 {
		return nil
	}
	return new(web.CORS(c))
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
	return cmp.Or(r.pathWarning(), r.grpcWarning(), r.canaryGuardWarning())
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

// pathWarning warns of a path in the syntax of another router. Such a path is valid, but * and :id match only literally.
func (r *Route) pathWarning() string {
	segments := strings.Split(r.Path, "/")
	i := slices.IndexFunc(segments, func(s string) bool { return strings.Contains(s, "*") || len(s) > 1 && s[0] == ':' })
	if i < 0 {
		return ""
	}
	name := "name"
	if segments[i][0] == ':' {
		name = segments[i][1:]
	}
	return fmt.Sprintf("route %s: in the path %s, %s is not a wildcard and matches only itself: write {%s} for one segment, or {rest...} for all that follow",
		r.Name, r.Path, segments[i], name)
}
