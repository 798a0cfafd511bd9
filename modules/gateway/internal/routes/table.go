package routes

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"slices"
	"strings"

	"holon/configs"
)

// ModuleRoute is an HTTP route that a module declares in code. Configured routes must not collide with it. Version is the major
// version of the module's contract, in the form "1.0.0".
type ModuleRoute struct {
	Method, Path, Module, Version string
	// Yields is true if a route in the configuration may override this module's route, by matching the same path. A catch-all route,
	// such as /{rest...}, never overrides a module's route.
	Yields bool
}

// AllPaths is the path pattern of a handler module with the prefix /.
const AllPaths = "/{rest...}"

// Table is an immutable set of validated routes.
type Table struct {
	routes []*CompiledRoute
	// hosts maps each host pattern to its tree of path patterns. The key "" holds the routes for any host, together with the routes
	// that modules declare. Both kinds share one tree, so that the more specific pattern wins.
	hosts map[string]*patternTree
}

// ModuleDefinedRoutes describes the routes that the program's modules define.
type ModuleDefinedRoutes struct {
	// ModuleRoutes lists the HTTP routes that modules declare in code.
	ModuleRoutes []ModuleRoute
	// Handlers has one route for each module that is an http.Handler. Its Service is the module's name.
	Handlers []Route
	// HandlerOptions has the options of each such module.
	HandlerOptions map[string]HandlerOptions
	// CORS is the default CORS policy for routes that lead to a module. A route's own CORS settings override it.
	CORS CORS
}

func (p *ModuleDefinedRoutes) indexOfModule(name string) int {
	return slices.IndexFunc(p.ModuleRoutes, func(route ModuleRoute) bool { return route.Module == name })
}

func (p *ModuleDefinedRoutes) isHandler(name string) bool {
	return slices.ContainsFunc(p.Handlers, func(route Route) bool { return route.Service == name })
}

// New validates the configured routes and builds the routing table. It checks them against each other, and against the modules' routes
// in program, which may be nil. policies lists the rate limits that a route may name. The error joins one configs.Invalid for each
// problem, with keys below "routes".
func New(all []Route, policies []string, program *ModuleDefinedRoutes) (*Table, error) {
	t := &Table{hosts: map[string]*patternTree{"": new(patternTree)}}
	if program == nil {
		program = new(ModuleDefinedRoutes)
	}
	// An application that has all paths as they were sent keeps its own /health and /docs.
	hasAllPathsAsSent := func(r Route) bool { return r.Path == AllPaths && program.HandlerOptions[r.Service].AsSent }
	wrapsApplication := slices.ContainsFunc(program.Handlers, hasAllPathsAsSent)
	for _, b := range program.ModuleRoutes {
		if !b.Yields && (b.Module != "gateway" || !wrapsApplication) {
			t.addModuleRoute(b)
		}
	}
	var errs []error
	names := make(map[string]int)
	for n, r := range slices.Concat(program.Handlers, all) { // handlers first, so that a collision is reported for the configured route
		i := n - len(program.Handlers)
		prefix := configs.Item("routes", i)
		implicit := i < 0
		if implicit {
			prefix = "routes of module " + r.Service // this route is not in the configuration
		}
		if err := errors.Join(r.validate(prefix, policies), r.validateModuleService(prefix, program)); err != nil {
			errs = append(errs, err)
			continue
		}
		if other, taken := names[r.Name]; taken {
			whose := configs.Item("routes", other)
			if other < 0 {
				whose = "module " + r.Name + "'s own route"
			}
			errs = append(errs, configs.Invalid(prefix+".name", "is %q, as is that of %s", r.Name, whose))
			continue
		}
		names[r.Name] = i
		p, _ := parsePattern(r.Path) // validate has accepted the path
		c := &CompiledRoute{Route: r, Index: len(t.routes), pattern: p, Implicit: implicit, HandlerOptions: program.HandlerOptions[r.Service]}
		c.NoTimeout = c.NoTimeout && implicit
		c.NoMaxBody = c.NoMaxBody && implicit
		c.ToHandler = r.Service != "" && program.isHandler(r.Service)
		c.ToModule = r.Service != "" && !c.ToHandler && program.indexOfModule(r.Service) >= 0
		leadsToProgram := c.ToHandler || c.ToModule
		isWrappedApplication := c.AsSent && c.Auth == AuthNone
		if leadsToProgram && len(c.CORS.Origins) == 0 && !isWrappedApplication { // a wrapped application has its own CORS
			c.CORS = program.CORS
		}
		if err := t.add(c); err != nil {
			errs = append(errs, configs.Invalid(prefix+".path", "%v", err))
			continue
		}
		t.routes = append(t.routes, c)
	}
	t.addOverridableModuleRoutes(program.ModuleRoutes)
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return t, nil
}

// addOverridableModuleRoutes adds the module routes that the configuration may override. It skips a module route if a configured route
// matches its path, unless the configured route is a catch-all.
func (t *Table) addOverridableModuleRoutes(moduleRoutes []ModuleRoute) {
	for _, b := range moduleRoutes {
		if !b.Yields {
			continue
		}
		c := t.hosts[""].find(b.Method, b.Path)
		if c == nil || c.Path == "/" || strings.Count(c.Path, "/") == 1 && strings.HasSuffix(c.Path, "...}") {
			t.addModuleRoute(b)
		}
	}
}

func (t *Table) addModuleRoute(b ModuleRoute) {
	_ = t.hosts[""].add(&patternEntry{method: b.Method, path: b.Path, moduleRoute: b}) // only a yielding route can collide, and it is then left out
}

// add inserts a route's patterns into the tree of each of its hosts.
func (t *Table) add(c *CompiledRoute) error {
	paths := []string{c.Path}
	if parent := c.pattern.parentPattern(); parent != "" {
		paths = append(paths, parent)
	}
	for _, service := range c.GRPCServices {
		if path := "/" + service + "/{rest...}"; c.Implicit && path != c.Path {
			paths = append(paths, path)
		}
	}
	for _, host := range wildcardIfEmpty(c.Hosts) {
		t.hosts[host] = cmp.Or(t.hosts[host], new(patternTree))
		for _, method := range wildcardIfEmpty(c.Methods) {
			for _, path := range paths {
				if err := t.hosts[host].add(&patternEntry{method: method, path: path, route: c}); err != nil {
					return c.explainPatternError(err)
				}
			}
		}
	}
	return nil
}

// wildcardIfEmpty returns list, or the single wildcard "" if list is empty.
func wildcardIfEmpty(list []string) []string {
	if len(list) == 0 {
		return []string{""}
	}
	return list
}

// Routes returns all routes of the table. The generated routes for modules that are an http.Handler come first, and then the
// configured routes in their order.
func (t *Table) Routes() []*CompiledRoute { return t.routes }

// Find returns the proxy route for a request, or nil if none matches. It also returns nil if a route that a module declares takes
// precedence, or if the path needs a redirect to its clean form.
func (t *Table) Find(r *http.Request) *CompiledRoute {
	if len(t.routes) == 0 {
		return nil
	}
	path := RequestPath(r.URL)
	if !strings.HasPrefix(path, "/") {
		return nil
	}
	c := t.Match(r.Method, r.Host, path)
	if c == nil || needsCleanPath(c, path) {
		return nil
	}
	return c
}

func needsCleanPath(c *CompiledRoute, path string) bool {
	switch {
	case c.AsSent:
		return false
	case HasDotSegment(path):
		return true
	default:
		return !c.RawPaths && strings.Contains(path, "//")
	}
}

// Match returns the route that matches an escaped path, or nil. It tries the routes for the exact host first, then those for wildcard
// hosts from the longest to the shortest, and then those for any host.
func (t *Table) Match(method, host, path string) *CompiledRoute {
	if len(t.hosts) > 1 {
		host = normalizeHost(host)
		host = host[max(0, len(host)-maxHostLength):]
		for name, more := host, true; more; name = "*." + host {
			if patterns := t.hosts[name]; patterns != nil && name != "" {
				if c := patterns.find(method, path); c != nil {
					return c
				}
			}
			_, host, more = strings.Cut(host, ".")
		}
	}
	return t.hosts[""].find(method, path)
}

// HasMatch reports whether a configured route or a module's route matches an escaped path.
func (t *Table) HasMatch(method, host, path string) bool {
	l, _ := t.hosts[""].match(method, path)
	return l != nil || t.Match(method, host, path) != nil
}

// maxHostLength exceeds the length of any DNS name. It limits the work for a Host header with thousands of dots.
const maxHostLength = 256

// normalizeHost removes the port and a trailing dot from a Host header, and converts it to lower case.
func normalizeHost(host string) string {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// CanaryGuardedRouteNames returns the names of the routes that enable the `guard` setting. Such a route takes traffic away from a
// version of its service that fails clearly more often than another version.
func (t *Table) CanaryGuardedRouteNames() (names []string) {
	for _, c := range t.Routes() {
		if c.Guard {
			names = append(names, c.Name)
		}
	}
	return names
}
