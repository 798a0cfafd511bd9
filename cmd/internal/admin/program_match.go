package admin

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"holon/configs/runtime/settingtext"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// ModuleRouteMatch is the result of matching a request against the routes of the modules.
type ModuleRouteMatch struct {
	Method string `json:"method"`
	Path   string `json:"path"`
	// Route is the matching route. If it is nil, Refusal describes the gateway's error response.
	Route   *RouteDescription `json:"route,omitempty"`
	Refusal string            `json:"refusal,omitempty"`
	// SimilarRoutes lists routes that the user may have meant.
	SimilarRoutes []string `json:"near,omitempty"`
	// Module is the module that owns the route. Calls lists the module's methods that a gateway may call. Needs lists the other
	// modules that it depends on.
	Module string   `json:"module,omitempty"`
	Calls  []string `json:"calls,omitempty"`
	Needs  []string `json:"needs,omitempty"`
}

// RoutesWithDocs returns the routes of the modules, and the gateway's own routes for the API documentation.
func RoutesWithDocs(api *httpapi.API) []httpapi.RouteInfo {
	routes := api.Routes()
	if !api.ServesDocs() {
		return routes
	}
	for _, path := range []string{"/openapi.json", "/docs", "/docs/"} {
		routes = append(routes, httpapi.RouteInfo{Module: "gateway", Method: http.MethodGet, Path: path, Access: web.Public})
	}
	return routes
}

// maxSimilarRoutes limits the number of routes that are suggested for an unknown path.
const maxSimilarRoutes = 5

// MatchModuleRoute finds the route for a request. It uses an http.ServeMux, so that the rules are those of the gateway.
func MatchModuleRoute(method, path string, routes []httpapi.RouteInfo) ModuleRouteMatch {
	mux, out := http.NewServeMux(), ModuleRouteMatch{Method: method, Path: path}
	byPattern := make(map[string]httpapi.RouteInfo, len(routes))
	for _, r := range routes {
		byPattern[r.Method+" "+r.Path] = r
		mux.Handle(r.Method+" "+r.Path, http.NotFoundHandler())
	}
	match := func(method string) (httpapi.RouteInfo, bool) {
		u, err := url.ParseRequestURI(path)
		if err != nil {
			return httpapi.RouteInfo{}, false
		}
		_, pattern := mux.Handler(&http.Request{Method: method, Host: "gateway", URL: u})
		r, ok := byPattern[pattern]
		return r, ok
	}
	if r, ok := match(method); ok {
		out.Module = r.Module
		out.Route = new(DescribeRoute(r))
		return out
	}
	var allow []string
	for _, r := range routes {
		if taken, ok := match(r.Method); ok && taken.Method == r.Method && !slices.Contains(allow, r.Method) {
			allow = append(allow, r.Method)
			out.SimilarRoutes = append(out.SimilarRoutes, taken.Method+" "+taken.Path)
		}
	}
	if len(allow) > 0 {
		slices.Sort(allow)
		slices.Sort(out.SimilarRoutes)
		out.Refusal = fmt.Sprintf("405, because the path takes %s", strings.Join(allow, ", "))
		return out
	}
	out.Refusal = "404 no_route"
	out.SimilarRoutes = similarRoutes(path, routes)
	return out
}

// similarRoutes suggests routes for a path that matches none, the shortest first. A route is suggested if its whole path or its first
// segment is spelled similarly.
func similarRoutes(path string, routes []httpapi.RouteInfo) []string {
	firstSegment := func(path string) string {
		head, _, _ := strings.Cut(strings.TrimPrefix(path, "/"), "/")
		return head
	}
	var paths, segments []string
	for _, r := range routes {
		paths, segments = append(paths, r.Path), append(segments, firstSegment(r.Path))
	}
	nearest, nearestSegment := settingtext.Nearest(path, paths), settingtext.Nearest(firstSegment(path), segments)
	var near []string
	for _, r := range slices.SortedStableFunc(slices.Values(routes), func(a, b httpapi.RouteInfo) int { return len(a.Path) - len(b.Path) }) {
		if r.Path == nearest || nearestSegment != "" && firstSegment(r.Path) == nearestSegment {
			near = append(near, r.Method+" "+r.Path)
		}
	}
	return near[:min(len(near), maxSimilarRoutes)]
}
