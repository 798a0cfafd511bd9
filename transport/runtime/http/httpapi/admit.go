package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"holon/transport/contract"
	"holon/transport/status"
)

// Guard decides which requests to the routes of modules may proceed, by the scopes of API keys, rate limits and concurrency limits.
//
// The gateway's package guard (modules/gateway/internal/guard) implements it, and the gateway's edge.New passes it to [New] as
// Params.Guard.
type Guard interface {
	// Admit is called after authentication and before the body is read. It returns a status.Error to reject the request, and may set
	// response headers in h. If authentication has failed, Admit is called with the zero Principal.
	Admit(h http.Header, r *http.Request, route *RouteInfo, who contract.Principal) error
	// AdmitDevice counts a request that Admit has refused against the allowance of a known device, which has this name.
	AdmitDevice(h http.Header, route *RouteInfo, device string) error
	// AdmitMember applies the rate limits that count by tenant. It is called after Admit, if the caller is a member of that tenant.
	AdmitMember(h http.Header, r *http.Request, route *RouteInfo, who contract.Principal, tenant string) error
	// Enter is called when the whole request has arrived, so that a slow client occupies no concurrency slot. The API calls done with
	// the status of the response.
	Enter(ctx context.Context, r *http.Request, route *RouteInfo, who contract.Principal) (done func(httpStatus int), err error)
}

// Admit authenticates a request and applies its rate limits, for a route that needs a token. It is holon's machinery: the routes of
// modules and the gateway's proxy both call it, before they read the body.
//
// Despite its name, Admit is unrelated to [Admission]. Admission runs earlier, and sheds load when the whole node is overloaded. Admit
// decides whether this particular caller may proceed.
//
// Admit calls identify, reports the caller with SetSubject, and calls applyLimits. If identify fails, applyLimits gets the zero
// Principal. The request then counts against the rate limit of its address, which slows down the guessing of tokens, and an error from
// that limit takes precedence. If identify returns a principal together with its error, the Recorder still shows that caller.
//
// Two steps remain with the callers, because the two kinds of routes differ in them:
//   - Permissions. The proxy checks them in identify, so a 403 counts against the address. A module's route checks the scopes of an
//     API key in Guard.Admit, before anything is counted, and the roles after Admit, so that 403 counts against the caller.
//   - The concurrency slot. A module's route takes it after its middleware and the whole body, and holds it until the handler returns.
//     The proxy buffers only a short body first, and releases the slot when the response begins.
func Admit(w http.ResponseWriter, identify func() (contract.Principal, error), applyLimits func(contract.Principal) error) (contract.Principal, error) {
	principal, err := identify()
	if principal.Subject != "" {
		SetSubject(w, principal.Subject)
	}
	if err != nil {
		return contract.Principal{}, cmp.Or(applyLimits(contract.Principal{}), err)
	}
	return principal, applyLimits(principal)
}

// CheckRoles returns a 403 error unless the principal has one of the roles, or roles is empty. Module authors do not call it, but set
// Route.Roles instead.
func CheckRoles(principal contract.Principal, roles []string) error {
	if len(roles) == 0 || slices.ContainsFunc(roles, func(role string) bool { return slices.Contains(principal.Roles, role) }) {
		return nil
	}
	return status.New(status.PermissionDenied, "", "this needs one of the roles %s", strings.Join(roles, ", ")).With(status.DetailTokenFault, FaultScope)
}
