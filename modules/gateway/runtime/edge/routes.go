package edge

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holon/configs"
	"holon/modules/gateway/internal/acme"
	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/internal/guard"
	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/http/httpapi"
)

// Routes controls the proxied routes of a running gateway: it starts, stops and reloads them, and reports their status.
type Routes struct {
	api    *httpapi.API
	router *proxy.Router
	guard  *guard.Guard
	log    *slog.Logger
	// roles is Params.Roles.
	roles *KnownRoles
	// issuers holds the public keys of external token issuers. It is used here only for status reports.
	issuers      *auth.Issuers
	keys         *auth.Keyring
	certificates *acme.Manager
	// ports has this node's ports. It is empty until the node starts.
	ports                *kernel.Ports
	registryWatcher      *registryWatcher
	remoteHandlerWatcher *remoteHandlerWatcher
	// probe measures this process's CPU backlog. It is nil if the node does not reject requests under CPU overload.
	probe *schedulerBacklogProbe
	// majorVersions has the major version of each module's contract. handlerRoutes has one generated route for each module that is an
	// http.Handler.
	majorVersions  map[string]int
	handlerRoutes  []routes.Route
	handlerOptions map[string]routes.HandlerOptions
}

// HasKeys reports whether the gateway can verify the user module's tokens without calling that module first.
func (r *Routes) HasKeys() bool { return r.keys.HasKeys() }

// HasCertificate reports whether the gateway has a TLS certificate for a host, or is configured to obtain a certificate for it. The
// host must be in lower case, without a port.
func (r *Routes) HasCertificate(host string) bool { return r.certificates.ServesHost(host) }

// Routing holds the settings that a reload can change.
type Routing struct {
	Routes []routes.Route
	Limits []guard.Rule
	CORS   routes.CORS
}

// Validate checks the routes, without comparing them with the modules' routes.
func (r Routing) Validate() error {
	_, err := r.buildTable(nil)
	return err
}

// buildTable validates the configured routes and builds their routing table. It also checks them against the modules' routes in
// program, unless that is nil.
func (r Routing) buildTable(program *routes.ModuleDefinedRoutes) (*routes.Table, error) {
	var policies []string
	for _, l := range r.Limits {
		if !l.ByTenant { // such a limit cannot replace a route's limit on clients
			policies = append(policies, l.Policy.Name)
		}
	}
	return routes.New(r.Routes, policies, program)
}

// Diff lists the routes that a reload has changed.
type Diff = routes.Diff

// Reload replaces the routes and rate limits. If it returns an error, nothing has changed. Requests in flight finish with the old
// settings. A successful reload also retries failed certificate orders at once.
func (r *Routes) Reload(to Routing) (Diff, error) {
	diff, err := r.load(to)
	if err == nil {
		r.certificates.RetryFailedOrders()
	}
	return diff, err
}

func (r *Routes) load(to Routing) (Diff, error) {
	table, err := to.buildTable(&routes.ModuleDefinedRoutes{ModuleRoutes: r.moduleRoutes(), Handlers: r.handlerRoutes, HandlerOptions: r.handlerOptions, CORS: to.CORS})
	if err != nil {
		return Diff{}, err
	}
	err = errors.Join(r.validateRateLimits(to.Limits, table), checkPorts(context.Background(), r.ports, table),
		r.roles.refuseOthers(r.api.Routes(), table))
	if err != nil {
		return Diff{}, err
	}
	r.guard.SetRateLimitRules(to.Limits)
	r.api.SetCORS(to.CORS.Web())
	defer r.registryWatcher.startIfNeeded()
	return r.router.Load(table), nil
}

// selectableNames returns the names of the modules, routes and services that a rate limit may select, by kind. A limit that counts by
// tenant may select only those with a rule for tenants.
func (r *Routes) selectableNames(table *routes.Table, byTenant bool) map[string][]string {
	known := make(map[string][]string)
	for _, info := range r.api.Routes() {
		if !byTenant || info.Tenant != nil {
			known["module"] = append(known["module"], info.Module)
			known["route"] = append(known["route"], info.ID)
		}
	}
	for _, c := range table.Routes() {
		if byTenant && c.Tenant == nil {
			continue
		}
		known["service"] = append(known["service"], c.Name)
		if c.Implicit {
			known["module"] = append(known["module"], c.Service)
		}
	}
	return known
}

// validateRateLimits rejects rate limits that could count no request, such as those that name an unknown module, route or service.
func (r *Routes) validateRateLimits(limits []guard.Rule, table *routes.Table) error {
	var errs []error
	for i, limit := range limits {
		if limit.ByTenant && r.api.Tenants() == nil {
			errs = append(errs, configs.Invalid("gateway."+configs.Item("rate_limits", i)+".by",
				"is tenant, but the program has no directory of tenants: count by client, or add orgfx.Module()"))
			continue
		}
		known := r.selectableNames(table, limit.ByTenant)
		for _, selector := range limit.For {
			kind, name, named := strings.Cut(selector, ":")
			if names := known[kind]; named && !strings.HasSuffix(name, "*") {
				slices.Sort(names)
				errs = append(errs, configs.OneOf("gateway."+configs.Item("rate_limits", i)+".for, "+kind, name, slices.Compact(names)...))
			}
		}
	}
	return errors.Join(errs...)
}

// moduleRoutes returns the HTTP routes that the modules declare in code, and the gateway's routes for the API documentation.
func (r *Routes) moduleRoutes() (all []routes.ModuleRoute) {
	for _, info := range r.api.Routes() {
		all = append(all, routes.ModuleRoute{Method: info.Method, Path: info.Path, Module: info.Module, Version: strconv.Itoa(r.majorVersions[info.Module]) + ".0.0", Yields: info.Yields})
	}
	if !r.api.ServesDocs() {
		return all
	}
	return append(all, routes.ModuleRoute{Method: http.MethodGet, Path: "/openapi.json", Module: "gateway"},
		routes.ModuleRoute{Method: http.MethodGet, Path: "/docs", Module: "gateway"}, routes.ModuleRoute{Method: http.MethodGet, Path: "/docs/{rest...}", Module: "gateway"})
}

// Find returns the status of the proxied route that would serve a request. It returns nil if there is none, or if a route that a
// module declares in code takes precedence. path is escaped, as in a request line.
func (r *Routes) Find(method, host, path string) *gatewaystatus.RouteState {
	u, err := url.ParseRequestURI(path)
	if err != nil {
		return nil
	}
	c := r.router.Table().Find(&http.Request{Method: method, Host: host, URL: u})
	if c == nil {
		return nil
	}
	return &r.List()[c.Index]
}

// Start starts the proxy's background work, including the watches for instance changes in the service registry and the cluster. The
// node must already listen on its ports.
func (r *Routes) Start(ctx context.Context) error {
	if err := r.CheckPorts(ctx, r.ports); err != nil {
		return err
	}
	if err := r.probe.Start(); err != nil {
		return err
	}
	r.router.Start()
	r.remoteHandlerWatcher.start(r.handlerRoutes)
	r.registryWatcher.start(ctx)
	return nil
}

// Stop ends the background work, and closes idle connections to upstreams.
func (r *Routes) Stop() {
	r.registryWatcher.stop()
	r.remoteHandlerWatcher.stop()
	r.router.Close()
	r.probe.Stop()
}

// CheckPorts rejects routes whose upstream is a port of this node. Such a route would loop, or would expose a port for operators or
// other nodes to the public. The error wraps a *kernel.OwnPortError.
func (r *Routes) CheckPorts(ctx context.Context, ports *kernel.Ports) error {
	return checkPorts(ctx, ports, r.router.Table())
}

func checkPorts(ctx context.Context, ports *kernel.Ports, table *routes.Table) error {
	var errs []error
	implicit := 0
	for _, c := range table.Routes() {
		if c.Implicit {
			implicit++ // implicit routes have no index in the configuration
			continue
		}
		for _, t := range c.StaticTargets() {
			if err := ports.Check(ctx, t.URL.Host); err != nil {
				errs = append(errs, fmt.Errorf("gateway.%s.upstreams must not go there: %w. Name a port of the service, or a module with service: NAME",
					configs.Item("routes", c.Index-implicit), err))
			}
		}
	}
	return errors.Join(errs...)
}
