package gatewayfx

import (
	"errors"
	"time"

	"holon/configs"
	"holon/modules/gateway/internal/acme"
	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/internal/guard"
	"holon/modules/gateway/internal/limit"
	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/modules/gateway/runtime/edge"
	"holon/transport/runtime/http/httpapi"
)

// Settings is the section `gateway` of the configuration.
type Settings struct {
	RequestTimeout           time.Duration `yaml:"request_timeout" help:"time limit for a request whose route has none of its own; it includes all calls made for the request"`
	ReadHeaderTimeout        time.Duration `yaml:"read_header_timeout" help:"time limit for receiving the headers of a request"`
	IdleTimeout              time.Duration `yaml:"idle_timeout" help:"how long an idle client connection stays open; set it higher than the load balancer's idle timeout"`
	MaxHeaderSize            configs.Bytes `yaml:"max_header_size" help:"maximum total size of the headers of a request"`
	MaxHeaderFields          int           `yaml:"max_header_fields" help:"maximum number of headers in a request"`
	MaxURL                   configs.Bytes `yaml:"max_url" help:"maximum length of a request's path and query"`
	MaxBody                  configs.Bytes `yaml:"max_body" help:"maximum size of a request body"`
	MaxUpload                configs.Bytes `yaml:"max_upload" help:"maximum size of a request body for a module that is a plain http.Handler; the module's MaxBody overrides it; max_body applies if it is larger"`
	MaxConnections           int           `yaml:"max_connections" help:"maximum number of open client connections; a further connection replaces an idle one, or waits"`
	MaxConnectionsPerAddress int           `yaml:"max_connections_per_address" help:"maximum number of open connections from one client address; further connections are closed; 0 means no limit"`
	HTTP2                    string        `yaml:"http2" help:"where clients may use HTTP/2; tls (only over TLS), always (also without TLS, with prior knowledge) or never"`
	MaxStreams               int           `yaml:"max_streams" help:"maximum number of concurrent requests on one HTTP/2 connection; further requests wait in the client"`
	PingInterval             time.Duration `yaml:"ping_interval" help:"how long an HTTP/2 client may send nothing before the gateway pings it, to detect a client that is gone or frozen; 0 means no pings"`
	PingTimeout              time.Duration `yaml:"ping_timeout" help:"how long an HTTP/2 client may take to respond to a ping; then the gateway closes the connection and cancels its requests"`
	SlowRequest              time.Duration `yaml:"slow_request" help:"duration above which a request counts as slow; holon requests lists slow requests with their timings; 0 records none; failed requests are always recorded"`
	KeyRefresh               time.Duration `yaml:"key_refresh" help:"how often the gateway fetches the public keys that verify access tokens; at most 30s"`
	TokenCache               int           `yaml:"token_cache" help:"approximate number of verified tokens to cache"`
	IssuerRefresh            time.Duration `yaml:"issuer_refresh" help:"how often the gateway fetches the public keys of external issuers"`
	Issuers                  []Issuer      `yaml:"issuers" help:"external issuers whose tokens the gateway accepts"`
	Docs                     bool          `yaml:"docs" help:"serve the API documentation at /docs and /openapi.json, and a front page that links to it"`
	TLS                      TLS           `yaml:"tls"`
	ACME                     ACME          `yaml:"acme"`
	TrustedProxies           []string      `yaml:"trusted_proxies" help:"networks of the proxies whose X-Forwarded headers the gateway trusts; unix means the clients of its Unix socket"`
	CORS                     routes.CORS   `yaml:"cors"`
	MaxClients               int           `yaml:"max_clients" help:"maximum number of clients that rate limits track at once; each takes 32 bytes; beyond it the least active clients are forgotten"`
	Shed                     string        `yaml:"shed" help:"what the gateway protects from overload by refusing requests with 503; services, node (services and this node), all (also each module), none, or auto (like node, but exempts a handler with AsSent in your own server); less important requests are refused first"`
	RateLimits               []RateLimit   `yaml:"rate_limits" help:"rate limits for clients; with several gateways, each allows its share"`
	Routes                   []Route       `yaml:"routes" help:"routes to services that are not modules"`
}

// Route is one entry of the setting gateway.routes. It says which requests the gateway forwards to a service or module, and how.
type Route = routes.Route

// Issuer is one entry of the setting gateway.issuers: an external identity provider whose tokens the gateway accepts.
type Issuer = auth.Issuer

// TLS names the files of the public port's certificate.
type TLS struct {
	CertFile string `yaml:"cert_file" help:"PEM file with the certificate chain of the public port; a renewed file is loaded automatically; TLS is off if both this and acme.hosts are empty"`
	KeyFile  string `yaml:"key_file" help:"PEM file with the private key of that certificate"`
}

func defaults() *Settings {
	l := httpapi.DefaultLimits()
	s := &Settings{
		RequestTimeout: l.RequestTimeout, ReadHeaderTimeout: l.ReadHeaderTimeout, IdleTimeout: l.IdleTimeout,
		MaxHeaderSize: configs.Bytes(l.MaxHeaderBytes), MaxHeaderFields: l.MaxHeaderFields,
		MaxURL: configs.Bytes(l.MaxURL), MaxBody: configs.Bytes(l.MaxBody), MaxUpload: 32 * configs.MiB,
		MaxConnections: l.MaxConns, MaxConnectionsPerAddress: l.MaxConnsPerAddress, HTTP2: l.HTTP2, MaxStreams: l.MaxStreams,
		PingInterval: l.PingInterval, PingTimeout: l.PingTimeout,
		SlowRequest: 500 * time.Millisecond, Docs: true,
		KeyRefresh: 15 * time.Second, TokenCache: 10_000, IssuerRefresh: 5 * time.Minute, MaxClients: limit.DefaultKeys, Shed: edge.ShedAuto,
	}
	s.CORS.Defaults()
	s.ACME.Directory = acme.LetsEncrypt
	return s
}

// Validate returns an error for each invalid setting.
func (s *Settings) Validate() error {
	return errors.Join(
		configs.Between("request_timeout", s.RequestTimeout, 10*time.Millisecond, time.Hour),
		configs.Between("read_header_timeout", s.ReadHeaderTimeout, 100*time.Millisecond, time.Minute),
		configs.Between("idle_timeout", s.IdleTimeout, time.Second, time.Hour),
		configs.Between("max_header_size", s.MaxHeaderSize, configs.KiB, 16*configs.MiB),
		configs.Between("max_header_fields", s.MaxHeaderFields, 10, 10_000),
		configs.Between("max_url", s.MaxURL, 256, configs.MiB),
		configs.Between("max_body", s.MaxBody, configs.KiB, configs.GiB),
		configs.Between("max_upload", s.MaxUpload, configs.KiB, configs.GiB),
		configs.Between("max_connections", s.MaxConnections, 1, 1_000_000),
		configs.Between("max_connections_per_address", s.MaxConnectionsPerAddress, 0, 1_000_000),
		configs.OneOf("http2", s.HTTP2, httpapi.HTTP2OverTLS, httpapi.HTTP2Always, httpapi.HTTP2Never),
		configs.Between("max_streams", s.MaxStreams, 1, 10_000),
		configs.Between("ping_interval", s.PingInterval, 0, time.Hour),
		configs.Between("ping_timeout", s.PingTimeout, 100*time.Millisecond, time.Hour),
		configs.Between("slow_request", s.SlowRequest, 0, time.Hour),
		configs.Between("key_refresh", s.KeyRefresh, 10*time.Millisecond, 30*time.Second),
		configs.Between("token_cache", s.TokenCache, 1, 10_000_000),
		configs.OneOf("shed", s.Shed, edge.ShedAuto, edge.ShedServices, edge.ShedNode, edge.ShedAll, edge.ShedNone),
		configs.Between("issuer_refresh", s.IssuerRefresh, auth.MinRefreshInterval, auth.MaxRefreshInterval),
		configs.Between("max_clients", s.MaxClients, limit.MinKeys, 100_000_000),
		s.CORS.Validate(),
		validateRateLimits(s.RateLimits),
		s.validateIssuersProxiesTLSAndRoutes(),
	)
}

// validateIssuersProxiesTLSAndRoutes checks the settings for issuers, trusted proxies, certificates and routes.
func (s *Settings) validateIssuersProxiesTLSAndRoutes() error {
	var errs []error
	for i := range s.Issuers {
		if err := s.Issuers[i].Validate(); err != nil {
			errs = append(errs, configs.Invalid(configs.Item("issuers", i)+".name", "belongs to an invalid issuer: %v", err))
		}
	}
	if err := auth.ValidateIssuersAreDistinct(s.Issuers); err != nil {
		errs = append(errs, configs.Invalid("issuers", "cannot be told apart: %v", err))
	}
	for _, text := range s.TrustedProxies {
		if _, err := proxy.ParseNetwork(text); err != nil {
			errs = append(errs, configs.Invalid("trusted_proxies", "must be networks such as 10.0.0.0/8, addresses or unix, not %q", text))
		}
	}
	if (s.TLS.CertFile == "") != (s.TLS.KeyFile == "") {
		errs = append(errs, configs.Invalid("tls.cert_file", "and tls.key_file go together: give both or none"))
	}
	return errors.Join(append(errs, s.ACME.validate(), s.Routing().Validate())...)
}

func (s *Settings) limits() httpapi.Limits {
	return httpapi.Limits{
		RequestTimeout: s.RequestTimeout, ReadHeaderTimeout: s.ReadHeaderTimeout, IdleTimeout: s.IdleTimeout,
		MaxHeaderBytes: int(s.MaxHeaderSize), MaxHeaderFields: s.MaxHeaderFields, MaxURL: int(s.MaxURL),
		MaxBody: int64(s.MaxBody), MaxConns: s.MaxConnections, MaxConnsPerAddress: s.MaxConnectionsPerAddress,
		HTTP2: s.HTTP2, MaxStreams: s.MaxStreams, PingInterval: s.PingInterval, PingTimeout: s.PingTimeout,
		IdleGrace: httpapi.DefaultLimits().IdleGrace, // deliberately not a setting
	}
}

// Routing returns the settings that a reload can change.
func (s *Settings) Routing() edge.Routing {
	to := edge.Routing{Routes: s.Routes, CORS: s.CORS}
	for _, r := range s.RateLimits {
		to.Limits = append(to.Limits, guard.Rule{Policy: r.policy(), For: r.For, ByAddress: r.By == byAddress, ByTenant: r.By == byTenant})
	}
	return to
}

// trustedProxies parses TrustedProxies. Validate has already rejected invalid entries.
func (s *Settings) trustedProxies() (networks proxy.TrustedProxies) {
	for _, text := range s.TrustedProxies {
		if p, err := proxy.ParseNetwork(text); err == nil {
			networks = append(networks, p)
		}
	}
	return networks
}

// Warnings returns a sentence for each route that is valid but probably a mistake, such as one with the path /api/*.
func (s *Settings) Warnings() (all []string) {
	for _, r := range s.Routes {
		if w := r.Warning(); w != "" {
			all = append(all, w)
		}
	}
	return all
}

// RateLimit is one entry of the setting gateway.rate_limits. It limits how many requests each client may make in a period.
type RateLimit struct {
	Name     string        `yaml:"name" help:"name of the rate limit; routes refer to it, and clients see it"`
	Requests int           `yaml:"requests" help:"average number of requests that a client may make in each period"`
	Per      time.Duration `yaml:"per" help:"length of the period"`
	Burst    int           `yaml:"burst" help:"number of requests that a client may make at once after a pause; 0 means the value of requests"`
	For      []string      `yaml:"for" help:"requests that the limit applies to; module:NAME, route:ID, service:NAME, write, read or anonymous; empty means all; a request counts against the first limit that matches"`
	By       string        `yaml:"by" help:"how requests are grouped for counting; client means by API key, else by user, else by address; address means always by address; tenant means all members of a tenant together, in addition to the first other limit that matches"`
}

// Defaults sets the default values, before the configuration is read.
func (r *RateLimit) Defaults() { r.Per, r.By = time.Minute, byClient }

const (
	byClient  = "client"
	byAddress = "address"
	byTenant  = "tenant"
)

func (r *RateLimit) policy() limit.Policy {
	return limit.Policy{Name: r.Name, Requests: r.Requests, Per: r.Per, Burst: r.Burst}
}

func validateRateLimits(all []RateLimit) error {
	var errs []error
	seen := make(map[string]bool)
	for i, r := range all {
		at := configs.Item("rate_limits", i)
		if err := r.policy().Validate(); err != nil {
			errs = append(errs, configs.Invalid(at+".name", "belongs to an invalid rate limit: %v", err))
		}
		if seen[r.Name] {
			errs = append(errs, configs.Invalid(at+".name", "is %q, which another rate limit already uses", r.Name))
		}
		seen[r.Name] = true
		errs = append(errs, configs.OneOf(at+".by", r.By, byClient, byAddress, byTenant))
		for _, selector := range r.For {
			if !guard.IsValidRateLimitSelector(selector) {
				errs = append(errs, configs.Invalid(at+".for", "must be module:NAME, route:ID, service:NAME, write, read, anonymous or *, not %q", selector))
			}
		}
	}
	return errors.Join(errs...)
}
