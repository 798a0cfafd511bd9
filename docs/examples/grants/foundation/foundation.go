// Package foundation says for which foundation a request, a job or a step runs. The foundations are the program's tenants.
package foundation

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// Current is the foundation's name. holon carries it from a request to the calls, events, timers and runs that follow.
var Current = contract.ContextValue[string]{Name: "foundation"}

// Names lists the foundations.
var Names = []string{"north", "south"}

// byHost has the foundation for each host name of the program. Browsers find the names below localhost without any setup.
var byHost = map[string]string{
	"north.localhost": "north",
	"south.localhost": "south",
	"localhost":       "north",
	"127.0.0.1":       "north",
}

// FromHost is the middleware that sets a request's foundation. It reads the host name, because a page cannot add a header to a link or
// to an event stream. Every account may use every foundation's site, and package roles says what the account may do there.
func FromHost(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := (&url.URL{Host: r.Host}).Hostname()
		name, isKnown := byHost[strings.ToLower(host)]
		if !isKnown {
			// The OpenAPI document has the status 403 for every route that needs a sign-in.
			web.WriteProblem(w, r, status.New(status.PermissionDenied, "unknown_site", "no foundation has its site at %q", host))
			return
		}
		ctx, err := Current.With(r.Context(), name)
		if err != nil {
			web.WriteProblem(w, r, err)
			return
		}
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

// Of returns the context's foundation, or "" if it has none. Callers need not check for that: holon then refuses their statements,
// and nobody has a role.
func Of(ctx context.Context) string {
	name, _ := Current.Of(ctx)
	return name
}
