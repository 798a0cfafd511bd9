package web

import (
	"context"
	"crypto/tls"
	"net/http"
	"time"

	"holon/transport/contract"
)

// Deprecated: Use [Admission].
//
//go:fix inline
type Doorman = Admission

// Deprecated: Use [ProxyRoute].
//
//go:fix inline
type Passage = ProxyRoute

// Deprecated: Use [API.SetProxyRouter].
//
//go:fix inline
func (a *API) GoOutside(o ProxyRouter) { a.SetProxyRouter(o) }

// Deprecated: Use [API.RemoveProxyRoute].
//
//go:fix inline
func (a *API) Forget(p *ProxyRoute) { a.RemoveProxyRoute(p) }

// Deprecated: Use [API.SetCORS].
//
//go:fix inline
func (a *API) LetIn(c *CORS) { a.SetCORS(c) }

// Deprecated: Use [MoveStreamToken].
//
//go:fix inline
func TokenOfPage(r *http.Request) bool { return MoveStreamToken(r) }

// Deprecated: Use [BodyTimedOut].
//
//go:fix inline
func LateBody(r *http.Request) bool { return BodyTimedOut(r) }

// Deprecated: Use [WriteBodyTimeout].
//
//go:fix inline
func WriteLateBody(w http.ResponseWriter, r *http.Request) { WriteBodyTimeout(w, r) }

// Deprecated: Use [IsPreflight].
//
//go:fix inline
func Preflight(r *http.Request) bool { return IsPreflight(r) }

// Deprecated: Use [SetGRPCStatus].
//
//go:fix inline
func NoteGRPC(w http.ResponseWriter, code uint32) (httpStatus int) { return SetGRPCStatus(w, code) }

// Deprecated: Use [AdmissionHints].
//
//go:fix inline
type Claim = AdmissionHints

// Deprecated: Use [ProxyRouter].
//
//go:fix inline
type Outside = ProxyRouter

// Deprecated: Use [SetSubject].
//
//go:fix inline
func Note(w http.ResponseWriter, subject string) { SetSubject(w, subject) }

// Deprecated: Use [ArrivalTime].
//
//go:fix inline
func Arrived(w http.ResponseWriter) time.Time { return ArrivalTime(w) }

// Deprecated: Use [SetFailureReason].
//
//go:fix inline
func Explain(w http.ResponseWriter, why string) { SetFailureReason(w, why) }

// Deprecated: Use [SetAbortReason].
//
//go:fix inline
func Cut(w http.ResponseWriter, code, why string) { SetAbortReason(w, code, why) }

// Deprecated: Use [Server.EnableTLS].
//
//go:fix inline
func (s *Server) Secure(c *tls.Config) { s.EnableTLS(c) }

// Deprecated: Use [Server.StartDrain].
//
//go:fix inline
func (s *Server) Lame() { s.StartDrain() }

// Deprecated: Use [IsTLS].
//
//go:fix inline
func Secured(r *http.Request) bool { return IsTLS(r) }

// Deprecated: Use [OnDrain].
//
//go:fix inline
func OnLeaving(ctx context.Context, f func()) (stop func() bool) { return OnDrain(ctx, f) }

// Deprecated: Use [RecheckAccess].
//
//go:fix inline
func Confirm(ctx context.Context, check func(context.Context) error, onDenied func(error)) (stop func()) {
	return RecheckAccess(ctx, check, onDenied)
}

// IdentifyOptionally returns the user that Params.Identify finds for the request of ctx, or else the zero Principal.
//
// Deprecated: Use [IdentifyForPublicHandler], which does not mistake an outage for a request without a user.
func IdentifyOptionally(ctx context.Context, timeout time.Duration) contract.Principal {
	principal, _ := IdentifyForPublicHandler(ctx, timeout)
	return principal
}

// Bearer returns the bearer token in an Authorization header. If there is none, it returns Unauthenticated with a hint.
//
// Deprecated: Use [TokenOf] on a route with NeedsToken. It also accepts the other schemes of the API.
func Bearer(header []string) (string, error) { return defaultAuthAndErrorSettings.parseToken(header) }
