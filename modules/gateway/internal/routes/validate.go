package routes

import (
	"errors"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"holon/configs"
	"holon/transport/runtime/http/check"
	"holon/transport/runtime/peers/versions"
)

const (
	// maxNameLength limits a route's name, which is a label in metrics.
	maxNameLength = 64
	// maxWeight limits the weight of a version.
	maxWeight = 1_000_000
	// MaxTimeout is the highest value of Route.Timeout.
	MaxTimeout = time.Hour
)

var (
	validName   = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]*$`)
	validMethod = regexp.MustCompile(`^[A-Z][A-Z-]{0,31}$`)
	validHost   = regexp.MustCompile(`^(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$`)
	validHeader = regexp.MustCompile("^[A-Za-z0-9!#$%&'*+.^`|~-]+$")
)

// validate checks one route, without comparing it with other routes. Each error names the invalid setting by a key that starts with
// prefix.
func (r *Route) validate(prefix string, policies []string) error {
	invalid := func(key, format string, args ...any) error { return configs.Invalid(prefix+"."+key, format, args...) }
	var errs []error
	add := func(err error) { errs = append(errs, err) }
	if !validName.MatchString(r.Name) || len(r.Name) > maxNameLength {
		add(invalid("name", "must be 1 to %d lower-case letters, digits, dots, dashes and underscores, not %q", maxNameLength, r.Name))
	}
	for _, h := range r.Hosts {
		if !validHost.MatchString(h) {
			add(invalid("hosts", "must be host names in lower case without a port, such as shop.example.com or *.example.com, not %q", h))
		}
	}
	for _, m := range slices.Concat(r.Methods, r.Retry.Methods, r.CORS.Methods) {
		if !validMethod.MatchString(m) || m == "CONNECT" || m == "TRACE" {
			add(invalid("methods", "must be methods in capitals other than CONNECT and TRACE, not %q", m))
		}
	}
	p, err := parsePattern(r.Path)
	if err != nil {
		add(invalid("path", "%v", err))
	}
	if err := p.validateRewrite(r.Strip, r.Rewrite); err != nil {
		key := "rewrite"
		if r.Rewrite == "" {
			key = "strip"
		}
		add(invalid(key, "%v", err))
	}
	for _, name := range r.PassHeaders {
		if err := validatePassHeadersEntry(name); err != nil {
			add(invalid("pass_headers", "%v", err))
		}
	}
	add(r.validateTarget(prefix, invalid))
	add(r.validateGRPC(invalid))
	add(configs.Between(prefix+".timeout", r.Timeout, 10*time.Millisecond, MaxTimeout))
	add(configs.Between(prefix+".idle_timeout", r.IdleTimeout, 0, time.Hour))
	add(configs.Between(prefix+".max_body", r.MaxBody, 1, configs.GiB))
	add(configs.OneOf(prefix+".auth", r.Auth, AuthNone, AuthAny))
	if r.Auth == AuthNone && len(r.Roles)+len(r.Scopes) > 0 {
		add(invalid("auth", "is none, but roles or scopes are required: remove one of the two"))
	}
	if r.RateLimit != "" && !slices.Contains(policies, r.RateLimit) {
		add(invalid("rate_limit", "must name one of gateway.rate_limits, not %q", r.RateLimit))
	}
	add(configs.OneOf(prefix+".priority", r.Priority, PriorityAuto, PriorityCritical, PriorityWrite, PriorityRead, PriorityAnonymous))
	add(r.CORS.validateFields(invalid))
	return errors.Join(errs...)
}

// validateTarget checks the settings for the service, the upstreams and their versions.
func (r *Route) validateTarget(prefix string, invalid func(key, format string, args ...any) error) error {
	var errs []error
	add := func(err error) { errs = append(errs, err) }
	if (r.Service == "") == (len(r.Upstreams) == 0) {
		add(invalid("upstreams", "or a service must be given, one of the two"))
	}
	if r.Service != "" && (!validName.MatchString(r.Service) || len(r.Service) > maxNameLength) {
		add(invalid("service", "must be the name of a module or of a service that leases, not %q", r.Service))
	}
	seen := map[string]bool{}
	for i, u := range r.Upstreams {
		if _, err := u.parseURL(); err != nil {
			add(invalid("upstreams", "%v", err))
		}
		if _, ok := versions.Canonical(u.Version); !ok && u.Version != "" {
			add(invalid("upstreams", "must have versions such as 1.2.0, v1.2 or 2026.01.05, not %q", u.Version))
		}
		if r.Guard && u.Version == "" {
			add(invalid("guard", "compares versions, and upstream %s has none: give it one, such as version: 1.0.0", quote(u.URL)))
		}
		add(u.Check.validate(prefix + "." + configs.Item("upstreams", i) + ".check"))
		if seen[u.URL] {
			add(invalid("upstreams", "name %q twice", u.URL))
		}
		seen[u.URL] = true
	}
	choice, err := versions.Parse(r.Version)
	if err != nil {
		add(invalid("version", "%v", err))
	} else if r.Service == "" && len(r.Upstreams) > 0 && len(choice.Select(r.upstreamVersions())) == 0 {
		add(invalid("version", "is %q, and no upstream has such a version", r.Version))
	}
	sum := 0
	for _, w := range r.Weights {
		if r.Service == "" && !slices.Contains(r.upstreamVersions(), canonicalVersion(w.Version)) {
			add(invalid("weights", "name version %q, which no upstream has", w.Version))
		}
		if w.Weight < 0 || w.Weight > maxWeight {
			add(invalid("weights", "must be between 0 and %d, not %d", maxWeight, w.Weight))
		}
		sum += w.Weight
	}
	if len(r.Weights) > 0 && sum == 0 {
		add(invalid("weights", "must be above 0 for at least one version"))
	}
	return errors.Join(errs...)
}

// validateGRPC checks the settings that depend on whether the route is for gRPC.
func (r *Route) validateGRPC(invalid func(key, format string, args ...any) error) error {
	switch {
	case !r.GRPC && slices.ContainsFunc(r.Upstreams, func(u Upstream) bool { return strings.HasPrefix(strings.ToLower(u.URL), "h2c:") }):
		return invalid("upstreams", "have an h2c:// url, but only gRPC calls go to a service by HTTP/2: set grpc: true, or write http://")
	case r.GRPC && r.Upgrade:
		return invalid("upgrade", "and grpc are both set, but a gRPC route takes only gRPC calls: give WebSockets a route of their own")
	case r.GRPC && len(r.Methods) > 0 && !slices.Contains(r.Methods, "POST"):
		return invalid("methods", "lack POST, which all gRPC calls use: leave them out")
	}
	return nil
}

// enabled reports whether a health check is configured.
func (c Check) enabled() bool { return c.HTTP != "" || c.TCP || c.GRPC }

// validate checks the settings of a health check. Each error names the invalid setting by a key that starts with prefix.
func (c Check) validate(prefix string) error {
	switch {
	case c == defaultCheck, c == Check{}:
		return nil
	case c.GRPCService != "" && !c.GRPC:
		return configs.Invalid(prefix+".grpc_service", "needs grpc: true beside it")
	case !c.enabled():
		return configs.Invalid(prefix+".http", "or tcp must be given, or grpc")
	}
	var errs []error
	if c.HTTP != "" && c.TCP {
		errs = append(errs, configs.Invalid(prefix+".tcp", "and http are both given: leave one out"))
	}
	if c.GRPC && (c.HTTP != "" || c.TCP) {
		errs = append(errs, configs.Invalid(prefix+".grpc", "and http or tcp are both given: leave one out"))
	}
	if c.HTTP != "" && !check.ValidPath(c.HTTP) {
		errs = append(errs, configs.Invalid(prefix+".http", "must be a path such as /health, not %q", c.HTTP))
	}
	return errors.Join(append(errs, configs.Between(prefix+".every", c.Every, 2*time.Second, 5*time.Minute),
		configs.Between(prefix+".rise", c.Rise, 1, 10), configs.Between(prefix+".fall", c.Fall, 1, 10))...)
}

// upstreamVersions returns the canonical version of each upstream.
func (r *Route) upstreamVersions() (all []string) {
	for _, u := range r.Upstreams {
		all = append(all, canonicalVersion(u.Version))
	}
	return all
}

// validateModuleService checks a route whose service is a module. Any other service name is accepted, because the service may register
// later.
func (r *Route) validateModuleService(prefix string, program *ModuleDefinedRoutes) error {
	i := program.indexOfModule(r.Service)
	rule := program.HandlerOptions[r.Service].Tenant
	switch {
	case r.Auth == AuthNone && rule != nil && !rule.IsOpen:
		return configs.Invalid(prefix+".auth", "is none, but module %s admits only the members of a tenant: leave it out", r.Service)
	case r.GRPC && r.Service != "" && (i >= 0 || program.isHandler(r.Service)):
		return configs.Invalid(prefix+".grpc", "is not for a module: leave it out, because %s takes the gRPC calls of the services that it declares", r.Service)
	case r.Guard && r.Service != "" && (i >= 0 || program.isHandler(r.Service)):
		return configs.Invalid(prefix+".guard", "is not for a route to a module: leave it out, and add %s to guarded_modules", r.Service)
	case r.Service != "" && program.isHandler(r.Service) && len(r.Weights) > 0:
		return configs.Invalid(prefix+".weights", "are not for a module: requests go to wherever %s runs, and only version can restrict that", r.Service)
	case i < 0 || r.Service == "" || program.isHandler(r.Service): // a handler module also has typed routes if it has webhook inlets
		return nil
	case r.Upgrade || r.Streams || r.EncodedSlashes || r.RawPaths || len(r.Weights) > 0:
		return configs.Invalid(prefix+".service", "is a module: its routes neither stream nor upgrade nor take encoded slashes or raw paths, and there is one version of it")
	case len(r.Roles)+len(r.Scopes) > 0 || r.RateLimit != "" || r.Priority != PriorityAuto || r.Auth != AuthAny:
		return configs.Invalid(prefix+".service", "is a module: access and rate limits are set by its own routes (gateway.rate_limits with module:%s), not here", r.Service)
	case !VersionMatches(r.Version, program.ModuleRoutes[i].Version):
		return configs.Invalid(prefix+".version", "is %q, and module %s is version %s", r.Version, r.Service, program.ModuleRoutes[i].Version)
	}
	return nil
}

// VersionMatches reports whether version satisfies a constraint such as "^1.2". Every version satisfies "latest", because this
// function sees no other versions to compare it with.
func VersionMatches(constraint, version string) bool {
	choice, err := versions.Parse(constraint)
	return err == nil && len(choice.Select([]string{version})) == 1
}

// parseURL validates the upstream's URL, adds the default port and removes a trailing slash.
func (u Upstream) parseURL() (*url.URL, error) {
	parsed, err := url.Parse(u.URL)
	if err == nil && parsed.Scheme == "h2c" {
		parsed.Scheme = "http" // Route.GRPC selects the protocol
	}
	if err != nil || parsed.Scheme != "http" && parsed.Scheme != "https" || parsed.Host == "" || parsed.User != nil || parsed.RawQuery != "" || parsed.Fragment != "" {
		return nil, errors.New("must have urls such as http://10.0.0.1:9000, not " + quote(u.URL))
	}
	if parsed.Port() == "" {
		parsed.Host = net.JoinHostPort(parsed.Hostname(), map[string]string{"http": "80", "https": "443"}[parsed.Scheme])
	}
	parsed.Path = strings.TrimSuffix(parsed.Path, "/")
	return parsed, nil
}

// Validate checks the gateway's global CORS settings.
func (c CORS) Validate() error { return c.validateFields(configs.Invalid) }

func (c CORS) validateFields(invalid func(key, format string, args ...any) error) error {
	var errs []error
	for _, o := range c.Origins {
		origin, err := url.Parse(o)
		switch {
		case o == "*" && c.Credentials:
			errs = append(errs, invalid("cors.origins", "cannot be * together with credentials"))
		case o == "*":
		case err != nil, origin.Scheme == "", origin.Host == "", origin.Path != "", o != strings.ToLower(o):
			errs = append(errs, invalid("cors.origins", "must be scheme://host[:port] in lower case, not %q", o))
		}
	}
	for _, h := range slices.Concat(c.Headers, c.Expose) {
		if !validHeader.MatchString(h) {
			errs = append(errs, invalid("cors.headers", "must be names of headers, not %q", h))
		}
	}
	if c.MaxAge < 0 || c.MaxAge > 24*time.Hour {
		errs = append(errs, invalid("cors.max_age", "must be between 0 and 24h"))
	}
	return errors.Join(errs...)
}

// quote puts s in quotes for an error message, and shortens it if it is long.
func quote(s string) string {
	if len(s) > 80 {
		s = s[:80] + "…"
	}
	return `"` + s + `"`
}
