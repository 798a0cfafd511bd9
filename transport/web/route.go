package web

import (
	"context"
	"reflect"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
)

// API collects the routes of all modules while the gateway starts. A module passes it to [Bind], [Add] and [AddStream].
type API = httpapi.RouteTable

// Route describes an HTTP operation for the gateway and the OpenAPI document.
type Route struct {
	// Method and Path select the requests, such as GET and /notes/{id}.
	Method, Path string
	// ID is unique in the program and in kebab-case. It names the operation in clients that are generated from the OpenAPI document.
	ID      string
	Summary string
	// About is a longer description than Summary, in sentences.
	About string
	// Access says whether the route needs a token. Its zero value is [SignedIn], so a route needs a token unless it is declared
	// [Public].
	Access Access
	// Knows makes authentication optional on a Public route: a valid token sets the principal. An invalid token is ignored. If the
	// token cannot be checked at the moment, the request gets 503.
	Knows bool
	// Alone says that the route calls no module, so it cannot fail because one is unavailable or slow. The gateway serves it even under
	// overload, if its path has no parameters.
	Alone bool
	// Scope admits additional API keys to the route: those with a scope of the form "<Scope>:NAME". The module must check NAME
	// itself. Keys whose scope names this module or this route are admitted in any case.
	Scope string
	// NeedsClient lets the handler call [ClientOf], [HostOf] and [DeviceTokenOf].
	NeedsClient bool
	// AdmitsDevices lets a client with a device token pass a rate limit that others at its address have used up. It is for a Public route
	// that signs users in. The handler must call [AdmitDevice] first, or any client can pass the limit.
	AdmitsDevices bool
	// Keyed routes accept an Idempotency-Key header. The handler must pass it on: see [OnceOf]. A request with a contract.Once sets it.
	Keyed bool
	// Status is the HTTP status of a successful response, 200 by default.
	Status int
	// Codes lists the error codes that the module may return, for the OpenAPI document. The gateway adds the codes of its own errors.
	Codes []status.Code
	// Timeout limits the handler's time. The default is gateway.request_timeout.
	Timeout time.Duration
	// MaxBody limits the request body, in bytes. It may be above or below gateway.max_body, which is the default.
	MaxBody int64
	// Roles restricts a SignedIn route to callers who have at least one of them; others get 403. An admin passes only if "admin" is listed.
	Roles []string
	// Tenant says how a request names its tenant, and which of its members may send it. holon checks that, and sets the tenant in the
	// context. The input needs no field for the rule's path parameter. The program needs a modules.TenantDirectory.
	Tenant contract.TenantRule
	// NeedsToken makes the request's token available to the handler, through TokenOf.
	NeedsToken bool
	// Yields makes the route optional: after a conflict, the route is left out instead of failing the start, and the log says so. The
	// route gives way to:
	//   - a route with the same method and path, or the same ID
	//   - another module's route that would lose requests to it
	//   - a handler module whose prefix covers the path, or an item of gateway.routes, unless these take all paths
	Yields bool
	// Lenient ignores unknown query parameters and unknown members of a JSON body. By default they are refused with 422.
	Lenient bool
}

// Access says whether a route needs a token. The module itself must check what the user may do with its data.
type Access = httpapi.Access

const (
	// SignedIn routes need a token.
	SignedIn = httpapi.SignedIn
	// Public routes need no token. They ignore a token that is sent, unless [Route.Knows] turns on optional authentication.
	Public = httpapi.Public
)

// Add adds a route to the API. In and Out are huma's input and output structs. docs/reference/routes.md describes how In is filled, and
// which errors fn may return.
func Add[In, Out any](a *API, r Route, fn func(context.Context, *In) (*Out, error)) {
	httpapi.Add(a, r.withInput(reflect.TypeFor[In]()), fn)
}

// withInput returns the route as the gateway needs it.
func (r Route) withInput(input reflect.Type) httpapi.Route {
	return httpapi.Route{
		Method: r.Method, Path: r.Path, ID: r.ID, Summary: r.Summary, About: r.About, Access: r.Access,
		Knows: r.Knows, Alone: r.Alone, Scope: r.Scope, NeedsClient: r.NeedsClient, AdmitsDevices: r.AdmitsDevices, Keyed: r.Keyed,
		Status: r.Status, Codes: r.Codes, Timeout: r.Timeout, MaxBody: r.MaxBody, Roles: r.Roles, NeedsToken: r.NeedsToken,
		Yields: r.Yields, Lenient: r.Lenient, Tenant: httpapi.TenantRuleOrNil(r.Tenant),
		HasJSONInput: isJSON(input),
	}
}
