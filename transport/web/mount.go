package web

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// yielding is a route with Yields, which is mounted after all others.
type yielding struct {
	route   Route
	module  string
	wrapper http.Handler
	mount   func()
}

// mount adds the surfaces' routes. Huma and the mux panic on a route they cannot take, which is a fault of whoever
// declared it and is reported as such.
func (a *API) mount(surfaces []Surface, prefixes []string) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("mount the routes of module %q: %v", a.module, r)
		}
	}()
	sorted := slices.SortedFunc(slices.Values(surfaces), func(x, y Surface) int { return strings.Compare(x.Module, y.Module) })
	for _, s := range sorted {
		a.module = s.Module
		a.wrapper = a.wrapperOf(s)
		s.Routes(a)
	}
	for _, y := range a.yielding {
		a.module, a.wrapper = y.module, y.wrapper
		if rival := a.rival(y.route, prefixes); rival != "" {
			a.log.Info("a route is left out, because another module has its place",
				"route", y.route.Method+" "+y.route.Path, "of", y.module, "taken_by", rival)
			continue
		}
		y.mount()
	}
	a.yielding = nil
	return nil
}

// rival names what a route of the current module has to yield to, "" for nothing.
func (a *API) rival(r Route, prefixes []string) string {
	for _, prefix := range prefixes {
		if prefix != "/" && strings.HasPrefix(r.Path+"/", prefix) {
			return prefix
		}
	}
	_, serving := a.mux.Handler(&http.Request{Method: r.Method, URL: &url.URL{Path: r.Path}}) // "{id}" is a value like any other
	for _, other := range a.routes {
		if pattern := other.Method + " " + other.Path; other.Module != a.module && (other.ID == r.ID || pattern == serving || conflicts(r, pattern)) {
			return pattern
		}
	}
	return ""
}

// conflicts reports whether a mux refuses to have both the route and the pattern.
func conflicts(r Route, pattern string) (does bool) {
	defer func() { does = recover() != nil }()
	mux := http.NewServeMux()
	mux.Handle(pattern, http.NotFoundHandler())
	mux.Handle(r.Method+" "+r.Path, http.NotFoundHandler())
	return false
}
