package adapter

import (
	"net/http"
	"strings"
)

// headerRoute is the response header that tells the gateway which pattern of the handler has matched the request. The adapter sets it
// from Request.Pattern, unless the handler has set it.
const headerRoute = HeaderPrefix + "Route"

// RoutePattern returns the path of the pattern that a handler's response reports, such as /items/{id}, or "" if it reports none.
func RoutePattern(response http.Header) string {
	if _, path, found := strings.Cut(response.Get(headerRoute), "/"); found { // a method and a host may precede the path
		return "/" + strings.TrimSuffix(path, "{$}")
	}
	return ""
}

// withPatternHeader makes a ServeMux report its pattern even though middleware passes it a copy of the request. It returns any other
// handler unchanged.
func withPatternHeader(h http.Handler) http.Handler {
	mux, ok := h.(*http.ServeMux)
	if !ok {
		return h
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, pattern := mux.Handler(r)
		w.Header().Set(headerRoute, pattern)
		mux.ServeHTTP(w, r)
	})
}
