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

// ModuleRoute is a route of a module, which stands beside those of a table. Version is the module's.
type ModuleRoute struct {
	Method, Path, Module, Version string
	// Yields says that a route of the table goes first, unless it is one for all paths.
	Yields bool
}

// Table is a set of routes that was checked as a whole. It never changes.
type Table struct {
	routes []*Compiled
	// hosts has the patterns by host, as routes write it. Those for any host are under "", with the modules' routes among them, so that
	// the more specific of two wins.
	hosts map[string]*tree
}

// ProgramRoutes is what the binary has of itself, beside which routes stand.
type ProgramRoutes struct {
	// ModuleRoutes are the routes of modules.
	ModuleRoutes []ModuleRoute
	// Handlers are the routes of handlers that have become modules; their Service is the module.
	Handlers []Route
	// CORS is that of routes to modules which say nothing of it.
	CORS CORS
}

func (p *ProgramRoutes) indexOfModule(name string) int {
	return slices.IndexFunc(p.ModuleRoutes, func(route ModuleRoute) bool { return route.Module == name })
}

func (p *ProgramRoutes) isHandler(name string) bool {
	return slices.ContainsFunc(p.Handlers, func(route Route) bool { return route.Service == name })
}

// New checks routes by themselves and beside each other and the binary's own, which may be nil for not known. All that is wrong comes back in one error, made
// of configs.Invalid with keys below "routes".
func New(all []Route, policies []string, program *ProgramRoutes) (*Table, error) {
	t := &Table{hosts: map[string]*tree{"": new(tree)}}
	if program == nil {
		program = new(ProgramRoutes)
	}
	for _, b := range program.ModuleRoutes {
		if !b.Yields {
			t.addModuleRoute(b)
		}
	}
	var errs []error
	names := make(map[string]int)
	for n, r := range slices.Concat(program.Handlers, all) { // what is wrong beside a handler's is the configuration's fault
		i := n - len(program.Handlers)
		prefix, implicit := configs.Item("routes", i), i < 0
		if implicit {
			prefix = "routes of module " + r.Service // the configuration has them not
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
		p, _ := parsePattern(r.Path) // check has accepted it
		c := &Compiled{Route: r, Index: len(t.routes), pattern: p, Implicit: implicit}
		c.ToHandler = r.Service != "" && program.isHandler(r.Service)
		c.ToModule = r.Service != "" && !c.ToHandler && program.indexOfModule(r.Service) >= 0
		if (c.ToHandler || c.ToModule) && len(c.CORS.Origins) == 0 {
			c.CORS = program.CORS
		}
		if err := t.add(c); err != nil {
			errs = append(errs, configs.Invalid(prefix+".path", "%v", err))
			continue
		}
		t.routes = append(t.routes, c)
	}
	t.addYieldingRoutes(program.ModuleRoutes)
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return t, nil
}

// addYieldingRoutes adds the modules' routes that yield, where they take no requests from a route of the table.
func (t *Table) addYieldingRoutes(moduleRoutes []ModuleRoute) {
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
	_ = t.hosts[""].add(&leaf{method: b.Method, path: b.Path, moduleRoute: b}) // only one that yields can collide, and then it yields too
}

// add puts a route where its requests are looked for.
func (t *Table) add(c *Compiled) error {
	paths := []string{c.Path}
	if parent := c.pattern.parentPattern(); parent != "" {
		paths = append(paths, parent)
	}
	for _, host := range orAny(c.Hosts) {
		t.hosts[host] = cmp.Or(t.hosts[host], new(tree))
		for _, method := range orAny(c.Methods) {
			for _, path := range paths {
				if err := t.hosts[host].add(&leaf{method: method, path: path, route: c}); err != nil {
					return c.explainAddError(err)
				}
			}
		}
	}
	return nil
}

// orAny returns "", which stands for any, in the place of an empty list.
func orAny(list []string) []string {
	if len(list) == 0 {
		return []string{""}
	}
	return list
}

// Routes are those of the table in the order in which they were given.
func (t *Table) Routes() []*Compiled { return t.routes }

// Find returns the route that takes a request. It returns nil for none, for a request that goes to a module, and for a path that is
// redirected to its clean form.
func (t *Table) Find(r *http.Request) *Compiled {
	if len(t.routes) == 0 {
		return nil
	}
	path := RequestPath(r.URL)
	if !strings.HasPrefix(path, "/") || HasDotSegment(path) {
		return nil
	}
	if c := t.Match(r.Method, r.Host, path); c != nil && (c.RawPaths || !strings.Contains(path, "//")) {
		return c
	}
	return nil
}

// Match returns the route whose pattern takes an escaped path, or nil. The routes of the host itself go first, then those of the
// longest *.name, and then those for any host.
func (t *Table) Match(method, host, path string) *Compiled {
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

// HasMatch reports whether a route or a module takes an escaped path.
func (t *Table) HasMatch(method, host, path string) bool {
	l, _ := t.hosts[""].match(method, path)
	return l != nil || t.Match(method, host, path) != nil
}

// maxHostLength is more than the length of any name in DNS. It bounds the work for a Host header with thousands of dots.
const maxHostLength = 256

// normalizeHost is the host of a request as routes have it.
func normalizeHost(host string) string {
	if h, _, err := net.SplitHostPort(host); err == nil {
		host = h
	}
	return strings.ToLower(strings.TrimSuffix(host, "."))
}

// GuardedRoutes returns the names of the routes that have a guard.
func (t *Table) GuardedRoutes() (names []string) {
	for _, c := range t.Routes() {
		if c.Guard {
			names = append(names, c.Name)
		}
	}
	return names
}
