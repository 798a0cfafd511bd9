package adminapi

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/ports"
	"holon/cmd/internal/settings"
	"holon/modules/gateway/runtime/edge"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
)

// ProgramHandler lists what a program's modules declare: routes, methods and topics.
type ProgramHandler struct {
	Settings *settings.Settings
	// API and Routes are nil if this node does not run the gateway.
	API    *httpapi.API
	Routes *edge.Routes
	Public *ports.PublicPort
}

// describe serves GET /program. With the parameters "method" and "path", it also says which route takes such a request.
func (h *ProgramHandler) describe(r *http.Request) (reply any, err error) {
	var method, path string
	if err := admin.ParseQuery(r.URL.Query(), map[string]*string{"method": &method, "path": &path}); err != nil {
		return nil, err
	}
	out := admin.ProgramDescription{Modules: h.describeModules()}
	if h.API != nil {
		out.API = &admin.PublicAPI{Scheme: h.Public.Scheme(), Address: h.Public.Addr(), ServesDocs: h.API.ServesDocs(), TokenScheme: h.API.Scheme()}
	}
	if method != "" || path != "" {
		out.Match, err = h.matchRequest(strings.ToUpper(method), path)
	}
	return out, err
}

// describeModules describes all modules of the program, sorted by name.
func (h *ProgramHandler) describeModules() (list []admin.ProgramModule) {
	for _, m := range h.Settings.Program.Modules {
		outlets := admin.ConfiguredBrokers(h.Settings.Placement(), []string{m.Name}).Outlets
		list = append(list, admin.ProgramModule{
			Name: m.Name, About: m.About, Methods: admin.DescribeMethods(m), Routes: admin.DescribeRoutes(m, h.API),
			Topics: admin.DescribeTopics(m, h.Settings.Program, outlets),
		})
	}
	slices.SortFunc(list, func(a, b admin.ProgramModule) int { return strings.Compare(a.Name, b.Name) })
	return list
}

// matchRequest finds the route for a request. target is a path, or a whole URL for routes that depend on the host.
func (h *ProgramHandler) matchRequest(method, target string) (*admin.RequestMatch, error) {
	if h.API == nil {
		return nil, errNoGateway
	}
	u, err := url.ParseRequestURI(target)
	if err != nil || method == "" || !strings.HasPrefix(u.Path, "/") {
		return nil, status.New(status.Invalid, "", "give a method and a path that begins with a slash, such as GET /orders")
	}
	path := u.EscapedPath()
	if proxy := h.Routes.Find(method, u.Host, path); proxy != nil {
		return &admin.RequestMatch{ModuleRouteMatch: admin.ModuleRouteMatch{Method: method, Path: path}, ProxyRoute: proxy}, nil
	}
	return &admin.RequestMatch{ModuleRouteMatch: admin.MatchModuleRoute(method, path, admin.RoutesWithDocs(h.API))}, nil
}
