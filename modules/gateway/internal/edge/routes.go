package edge

import (
	"context"
	"errors"
	"fmt"
	"holon/modules/gateway/internal/acme"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holon/configs"
	"holon/modules"
	"holon/modules/gateway"
	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/internal/guard"
	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/web"
)

// Routes are a gateway's routes to services outside, for those who operate it.
type Routes struct {
	api    *web.API
	router *proxy.Router
	guard  *guard.Guard
	// issuers are those outside.
	issuers      *auth.Issuers
	certificates *acme.Manager
	// ports are this node's, of which there are none before it starts.
	ports           *modules.Ports
	leaseFollower   *leaseFollower
	handlerFollower *handlerFollower
	// probe is nil where the node does not protect itself.
	probe *runQueueProbe
	// majorVersions are the modules' by name, handlers the routes of those that are handlers.
	majorVersions map[string]int
	handlerRoutes []routes.Route
}

// Routing is what a reload exchanges.
type Routing struct {
	Routes []routes.Route
	Limits []guard.Rule
	CORS   routes.CORS
}

// Validate refuses routes that cannot be.
func (r Routing) Validate() error {
	_, err := r.buildTable(nil)
	return err
}

// buildTable checks the routes, beside those of modules where these are given.
func (r Routing) buildTable(program *routes.ProgramRoutes) (*routes.Table, error) {
	var policies []string
	for _, l := range r.Limits {
		policies = append(policies, l.Policy.Name)
	}
	return routes.New(r.Routes, policies, program)
}

// Diff is what a reload has changed, by names of routes.
type Diff = routes.Diff

// Reload exchanges routes and rate limits: all of them, or none and an error. Requests under way go on as they began.
func (r *Routes) Reload(to Routing) (Diff, error) {
	table, err := to.buildTable(&routes.ProgramRoutes{ModuleRoutes: r.moduleRoutes(), Handlers: r.handlerRoutes, CORS: to.CORS})
	if err != nil {
		return Diff{}, err
	}
	if err := errors.Join(r.validateSelectors(to.Limits, table), checkPorts(context.Background(), r.ports, table)); err != nil {
		return Diff{}, err
	}
	r.guard.SetRules(to.Limits)
	r.api.LetIn(to.CORS.Web())
	defer r.leaseFollower.startIfNeeded()
	return r.router.Load(table), nil
}

// validateSelectors refuses rate limits for what is not there.
func (r *Routes) validateSelectors(limits []guard.Rule, table *routes.Table) error {
	known := map[string][]string{"module": nil, "route": nil, "service": nil}
	for _, route := range r.handlerRoutes {
		known["module"] = append(known["module"], route.Service)
	}
	for _, info := range r.api.Routes() {
		known["module"], known["route"] = append(known["module"], info.Module), append(known["route"], info.ID)
	}
	for _, c := range table.Routes() {
		known["service"] = append(known["service"], c.Name)
	}
	var errs []error
	for i, limit := range limits {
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

// moduleRoutes are the routes of modules beside which others stand.
func (r *Routes) moduleRoutes() (all []routes.ModuleRoute) {
	for _, info := range r.api.Routes() {
		all = append(all, routes.ModuleRoute{Method: info.Method, Path: info.Path, Module: info.Module, Version: strconv.Itoa(r.majorVersions[info.Module]) + ".0.0", Yields: info.Yields})
	}
	return append(all, routes.ModuleRoute{Method: http.MethodGet, Path: "/openapi.json", Module: "gateway"},
		routes.ModuleRoute{Method: http.MethodGet, Path: "/docs", Module: "gateway"}, routes.ModuleRoute{Method: http.MethodGet, Path: "/docs/{rest...}", Module: "gateway"})
}

// Find returns the route that takes a request, nil for none and for one that goes to a module's own. Path is as in a request.
func (r *Routes) Find(method, host, path string) *gateway.RouteState {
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

// Start begins to follow the registry, where a route goes to a service that leases. The node has its ports by now.
func (r *Routes) Start(ctx context.Context) error {
	if err := r.CheckPorts(ctx, r.ports); err != nil {
		return err
	}
	if err := r.probe.Start(); err != nil {
		return err
	}
	r.router.Start()
	r.handlerFollower.start(r.handlerRoutes)
	r.leaseFollower.start(ctx)
	return nil
}

// Stop ends that, and the connections to upstreams that are not in use.
func (r *Routes) Stop() {
	r.leaseFollower.stop()
	r.handlerFollower.stop()
	r.router.Close()
	r.probe.Stop()
}

// CheckPorts refuses routes to ports of the gateway's own node: they would go in a circle, or bring everybody to what is for
// operators and other nodes. Its error has a *modules.OwnPortError.
func (r *Routes) CheckPorts(ctx context.Context, ports *modules.Ports) error {
	return checkPorts(ctx, ports, r.router.Table())
}

func checkPorts(ctx context.Context, ports *modules.Ports, table *routes.Table) error {
	var errs []error
	implicit := 0
	for _, c := range table.Routes() {
		if c.Implicit {
			implicit++ // the configuration has them not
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
