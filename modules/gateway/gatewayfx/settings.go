package gatewayfx

import (
	"errors"
	"time"

	"holon/configs"
	"holon/modules/gateway/internal/acme"
	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/internal/edge"
	"holon/modules/gateway/internal/guard"
	"holon/modules/gateway/internal/limit"
	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/web"
)

// Settings is the section `gateway` of the configuration.
type Settings struct {
	RequestTimeout           time.Duration `yaml:"request_timeout" help:"deadline of a request whose route names none; it travels with every call"`
	ReadHeaderTimeout        time.Duration `yaml:"read_header_timeout" help:"how long a request's headers may take to arrive"`
	IdleTimeout              time.Duration `yaml:"idle_timeout" help:"when an unused connection is closed; longer than the load balancer's"`
	MaxHeaderSize            configs.Bytes `yaml:"max_header_size" help:"size of all headers of a request together"`
	MaxHeaderFields          int           `yaml:"max_header_fields" help:"number of headers of a request"`
	MaxURL                   configs.Bytes `yaml:"max_url" help:"length of a request's target"`
	MaxBody                  configs.Bytes `yaml:"max_body" help:"size of a request's body"`
	MaxUpload                configs.Bytes `yaml:"max_upload" help:"size of a request's body to a module that is an http.Handler and has no MaxBody; max_body, where that is more"`
	MaxConnections           int           `yaml:"max_connections" help:"open connections; a further one takes the place of an idle one, or waits"`
	MaxConnectionsPerAddress int           `yaml:"max_connections_per_address" help:"open connections of one client address; further ones are closed; 0 means no limit"`
	HTTP2                    string        `yaml:"http2" help:"where clients may use HTTP/2: tls (over TLS), always (also without TLS, with prior knowledge) or never"`
	MaxStreams               int           `yaml:"max_streams" help:"open requests of one HTTP/2 connection; further ones wait in the client"`
	SlowRequest              time.Duration `yaml:"slow_request" help:"requests that take longer are shown by holon requests, with where their time went; 0 keeps none; failed ones are always kept"`
	KeyRefresh               time.Duration `yaml:"key_refresh" help:"how often the public keys of tokens are asked for; at most 30s"`
	TokenCache               int           `yaml:"token_cache" help:"number of checked tokens to remember, roughly"`
	IssuerRefresh            time.Duration `yaml:"issuer_refresh" help:"how often the public keys of outside issuers are asked for"`
	Issuers                  []Issuer      `yaml:"issuers" help:"other issuers whose tokens are accepted"`
	TLS                      TLS           `yaml:"tls"`
	ACME                     ACME          `yaml:"acme"`
	TrustedProxies           []string      `yaml:"trusted_proxies" help:"networks of proxies in front of this gateway, whose X-Forwarded headers are trusted; unix means clients of its Unix socket"`
	CORS                     routes.CORS   `yaml:"cors"`
	MaxClients               int           `yaml:"max_clients" help:"number of clients that rate limits can count at a time, 32 bytes each; beyond that, the least active ones are forgotten"`
	Shed                     string        `yaml:"shed" help:"where overload is answered with 503, the less important requests first: services, node (services and this node), all (also each module) or none"`
	RateLimits               []RateLimit   `yaml:"rate_limits" help:"rate limits of clients; each gateway allows its share"`
	Routes                   []Route       `yaml:"routes" help:"routes to services that are not modules"`
}

// Route is one entry of the setting gateway.routes. It says which requests the gateway forwards to a service or module, and how.
type Route = routes.Route

// Issuer is one entry of the setting gateway.issuers: an external identity provider whose tokens the gateway accepts.
type Issuer = auth.Issuer

// TLS names the files of the public port's certificate.
type TLS struct {
	CertFile string `yaml:"cert_file" help:"PEM file of the public port's certificate and those above it; a new one is taken up by itself; without it, and without acme.hosts, there is no TLS"`
	KeyFile  string `yaml:"key_file" help:"PEM file of its key"`
}

func defaults() *Settings {
	l := web.DefaultLimits()
	s := &Settings{
		RequestTimeout: l.RequestTimeout, ReadHeaderTimeout: l.ReadHeaderTimeout, IdleTimeout: l.IdleTimeout,
		MaxHeaderSize: configs.Bytes(l.MaxHeaderBytes), MaxHeaderFields: l.MaxHeaderFields,
		MaxURL: configs.Bytes(l.MaxURL), MaxBody: configs.Bytes(l.MaxBody), MaxUpload: 32 * configs.MiB,
		MaxConnections: l.MaxConns, MaxConnectionsPerAddress: l.MaxConnsPerAddress, HTTP2: l.HTTP2, MaxStreams: l.MaxStreams,
		SlowRequest: 500 * time.Millisecond,
		KeyRefresh:  15 * time.Second, TokenCache: 10_000, IssuerRefresh: 5 * time.Minute, MaxClients: limit.DefaultKeys, Shed: edge.ShedNode,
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
		configs.OneOf("http2", s.HTTP2, web.HTTP2OverTLS, web.HTTP2Always, web.HTTP2Never),
		configs.Between("max_streams", s.MaxStreams, 1, 10_000),
		configs.Between("slow_request", s.SlowRequest, 0, time.Hour),
		configs.Between("key_refresh", s.KeyRefresh, 10*time.Millisecond, 30*time.Second),
		configs.Between("token_cache", s.TokenCache, 1, 10_000_000),
		configs.OneOf("shed", s.Shed, edge.ShedServices, edge.ShedNode, edge.ShedAll, edge.ShedNone),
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
	return errors.Join(append(errs, s.ACME.validate(), s.routing().Validate())...)
}

func (s *Settings) limits() web.Limits {
	return web.Limits{
		RequestTimeout: s.RequestTimeout, ReadHeaderTimeout: s.ReadHeaderTimeout, IdleTimeout: s.IdleTimeout,
		MaxHeaderBytes: int(s.MaxHeaderSize), MaxHeaderFields: s.MaxHeaderFields, MaxURL: int(s.MaxURL),
		MaxBody: int64(s.MaxBody), MaxConns: s.MaxConnections, MaxConnsPerAddress: s.MaxConnectionsPerAddress,
		HTTP2: s.HTTP2, MaxStreams: s.MaxStreams,
		IdleGrace: web.DefaultLimits().IdleGrace, // deliberately not a setting
	}
}

// routing returns the settings that a reload can change.
func (s *Settings) routing() edge.Routing {
	to := edge.Routing{Routes: s.Routes, CORS: s.CORS}
	for _, r := range s.RateLimits {
		to.Limits = append(to.Limits, guard.Rule{Policy: r.policy(), For: r.For, ByAddress: r.By == byAddress})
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
	Name     string        `yaml:"name" help:"its name, which routes refer to and clients see"`
	Requests int           `yaml:"requests" help:"how many requests a client may make in the time, on average"`
	Per      time.Duration `yaml:"per" help:"the time"`
	Burst    int           `yaml:"burst" help:"how many requests may come at once after a pause; 0 means as many as requests"`
	For      []string      `yaml:"for" help:"what it applies to: module:NAME, route:ID, service:NAME, write, read, anonymous; none means everything. The first that matches a request counts"`
	By       string        `yaml:"by" help:"which requests are counted together: client means by API key, else by user, else by address; address means by address"`
}

// Defaults sets the default values, before the configuration is read.
func (r *RateLimit) Defaults() { r.Per, r.By = time.Minute, byClient }

const (
	byClient  = "client"
	byAddress = "address"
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
		errs = append(errs, configs.OneOf(at+".by", r.By, byClient, byAddress))
		for _, selector := range r.For {
			if !guard.IsValidRateLimitSelector(selector) {
				errs = append(errs, configs.Invalid(at+".for", "must be module:NAME, route:ID, service:NAME, write, read, anonymous or *, not %q", selector))
			}
		}
	}
	return errors.Join(errs...)
}
