package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/calls/tenantroles"
	"holon/transport/status"
)

// requestIdentity finds the user of one request with the program's own function, Params.Identify. It travels in the request's context,
// where every check of a token finds it, also the repeated checks of a stream.
type requestIdentity struct {
	settings *authAndErrorSettings
	// request is a copy from before the gateway has removed or changed any header.
	request  *http.Request
	response *response
	// crossOrigin is true if a page of an untrusted origin has sent the request. Such a request may proceed only if it has a token,
	// which no browser adds by itself.
	crossOrigin, hasToken bool
	// found is true once Params.Identify has returned a user.
	found atomic.Bool
}

type requestIdentityKey struct{}

// sameOriginOnly trusts no other origin.
var sameOriginOnly = &cookieConfig{origins: http.NewCrossOriginProtection()}

// withRequestIdentity returns a copy of r whose context holds a requestIdentity.
func withRequestIdentity(cv *authAndErrorSettings, w *response, r *http.Request) *http.Request {
	id := &requestIdentity{
		settings: cv, request: r.Clone(r.Context()), response: w,
		crossOrigin: cmp.Or(cv.cookies, sameOriginOnly).isUntrustedOrigin(r, w.cors), hasToken: cv.hasKnownScheme(r.Header.Get("Authorization")),
	}
	id.request.Body = unreadableBody{}
	return r.WithContext(context.WithValue(r.Context(), requestIdentityKey{}, id))
}

// findUser calls Params.Identify with r. It returns the zero Principal and no error if the request has no session.
func (id *requestIdentity) findUser(r *http.Request) (contract.Principal, error) {
	principal, err := id.settings.identify(r)
	principal.Roles = tenantroles.Remove(principal.Roles) // only a TenantAccess may give them
	if err == nil && !principal.Anonymous() {
		return principal, nil
	}
	if err == nil || isMissingSession(err) {
		err = r.Context().Err() // a function that drops its errors also finds no user when its time is up
	}
	return contract.Principal{}, classifyAuthError(r.Context(), id.settings.errors.log, err)
}

var errCrossOrigin = status.New(status.PermissionDenied, "cross_origin", "the request comes from a page of another origin, which is not trusted").
	With(status.DetailHint, "add the origin to gateway.cors.origins and set gateway.cors.credentials, or send the token in the Authorization header")

// identifyRequest returns the user that Params.Identify finds for the request of ctx, or the zero Principal. Browsers add a session
// cookie by themselves, and the application's protection against forged requests does not cover the gateway's routes. So
// identifyRequest refuses writes from other origins.
func identifyRequest(ctx context.Context) (contract.Principal, error) {
	id, ok := ctx.Value(requestIdentityKey{}).(*requestIdentity)
	if !ok {
		return contract.Principal{}, nil
	}
	r := id.request.Clone(ctx)
	if id.crossOrigin && id.hasToken {
		r.Header.Del("Cookie")
	}
	switch principal, err := id.findUser(r); {
	case err != nil || principal.Anonymous():
		return contract.Principal{}, err
	case id.crossOrigin && !id.hasToken:
		return contract.Principal{}, errCrossOrigin
	default:
		if !id.found.Swap(true) {
			id.response.signedInByCookie = true
		}
		return principal, nil
	}
}

// IdentifyForPublicHandler returns the user that Params.Identify finds for the request of ctx, or else the zero Principal. It returns an
// error only if the sign-in could not be checked, and the handler must then not run. It is holon's machinery: the gateway calls it for a
// public handler, which decides on access and on forged requests itself.
func IdentifyForPublicHandler(ctx context.Context, timeout time.Duration) (contract.Principal, error) {
	id, ok := ctx.Value(requestIdentityKey{}).(*requestIdentity)
	if !ok {
		return contract.Principal{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	principal, err := id.findUser(id.request.Clone(ctx))
	if isAuthOutage(err) {
		return contract.Principal{}, err
	}
	return principal, nil
}

// unreadableBody replaces the body, which belongs to the route. An empty body would pass a check of a signature unnoticed.
type unreadableBody struct{}

func (unreadableBody) Read([]byte) (int, error) {
	return 0, errors.New("the gateway's Identify cannot read the request's body: check the body in a middleware")
}

func (unreadableBody) Close() error { return nil }
