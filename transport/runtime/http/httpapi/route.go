package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"holon/transport/contract"
	"holon/transport/status"
)

// Surface is a module's HTTP interface: the module's name, and a function that adds its routes.
type Surface struct {
	Module string
	Routes func(*RouteTable)
	// Middleware runs around each of the module's routes, the first outermost. It runs on the gateway's node, after authentication and
	// rate limits and before the body is read.
	Middleware []func(http.Handler) http.Handler
	// MiddlewareKeepsTenant is true if Middleware cannot change a request's tenant, so that a stream need not ask it again.
	MiddlewareKeepsTenant bool
	// Directory is the program's directory of tenants, if this module declares it.
	Directory *TenantDirectory
}

// Route describes an HTTP operation. web.Route documents the first group of fields.
type Route struct {
	Method, Path  string
	ID            string
	Summary       string
	About         string
	Access        Access
	Knows         bool
	Alone         bool
	Scope         string
	NeedsClient   bool
	AdmitsDevices bool
	Keyed         bool
	Status        int
	Codes         []status.Code
	Timeout       time.Duration
	MaxBody       int64
	Roles         []string
	NeedsToken    bool
	Yields        bool
	Lenient       bool
	Tenant        *contract.TenantRule // nil if the route has no rule

	// MaxBodySetting names the setting that MaxBody comes from, for the error's hint. It may be empty.
	MaxBodySetting string
	// AfterResponse, if set, gets the status of each response. Unlike a middleware, it also sees the requests that a rate limit refuses.
	AfterResponse func(ctx context.Context, httpStatus int)
	// IsBound is true for a route that web.Bind has added.
	IsBound bool
	// HasJSONInput is true if the input is a web.JSON.
	HasJSONInput bool
	// StreamType is the media type of a route that AddStream has added. It is empty for other routes.
	StreamType string
}

// validate refuses fields that contradict each other.
func (r Route) validate() error {
	switch {
	case len(r.Roles) > 0 && r.Access != SignedIn:
		return fmt.Errorf("%s %s has Roles and is Public: remove one of them", r.Method, r.Path)
	case r.MaxBody < 0:
		return fmt.Errorf("%s %s: MaxBody cannot be less than 0", r.Method, r.Path)
	}
	return nil
}

// Access says whether a route needs a token.
type Access uint8

// The kinds of access, as package web describes them.
const (
	SignedIn Access = iota
	Public
)

// Add adds a route to the table. An optional route waits until all modules have added theirs.
func Add[In, Out any](t *RouteTable, r Route, fn func(context.Context, *In) (*Out, error)) {
	if r.Yields {
		t.optionalRoutes = append(t.optionalRoutes, optionalRoute{r, t.module, t.middleware, func() { addRoute(t, r, fn) }})
		return
	}
	addRoute(t, r, fn)
}

// RouteInfo summarizes a route. The gateway uses it to check API keys and rate limits, and `holon describe` prints it.
type RouteInfo struct {
	Module, Method, Path, ID string
	Access                   Access
	Keyed                    bool
	// Alone is true if the route calls no module.
	Alone bool
	// Scope admits additional API keys to the route: those with a scope of the form "<Scope>:NAME".
	Scope string
	// Yields is true if the route is left out when it conflicts with another module. Knows is true if the route is public, but
	// authenticates a token that is sent.
	Yields, Knows bool
	// Roles lists the roles of which a caller needs at least one, separated by commas.
	Roles string
	// Tenant is nil if the route has no rule.
	Tenant *contract.TenantRule
}

type clientKey struct{}

// ClientOf returns the client's IP address, on a route with NeedsClient. It returns the zero Addr if the address is not known.
func ClientOf(ctx context.Context) netip.Addr {
	a, _ := ctx.Value(clientKey{}).(netip.Addr)
	return a
}

type hostKey struct{}

const (
	// maxHostLength is the length of the longest host name with a final dot and a port.
	maxHostLength = 253 + len(".:65535")
	// invalidHost replaces a value that cannot be a host. RFC 6761 reserves this name, so no site has it.
	invalidHost = "invalid"
)

// HostOf returns the host that the client has used, which may have a port, on a route with NeedsClient.
func HostOf(ctx context.Context) string {
	host, _ := ctx.Value(hostKey{}).(string)
	return host
}
