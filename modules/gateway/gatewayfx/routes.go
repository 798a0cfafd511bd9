package gatewayfx

import (
	"holon/modules/gateway"
	"holon/modules/gateway/internal/acme"
	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/internal/edge"
)

// Routes lets holon's admin API inspect and reload the routes of a running gateway.
type Routes struct {
	*edge.Routes
	keys         *auth.Keyring
	certificates *acme.Manager
}

// HasKeys reports whether the gateway can verify the user module's tokens without calling that module first.
func (r *Routes) HasKeys() bool { return r.keys.HasKeys() }

// Reload replaces the routes and rate limits with those in s. If it returns an error, nothing has changed. Requests in flight finish
// with the old settings. A successful reload also retries failed certificate orders at once.
func (r *Routes) Reload(s *Settings) (Diff, error) {
	diff, err := r.Routes.Reload(s.routing())
	if err == nil {
		r.certificates.RetryFailedOrders()
	}
	return diff, err
}

// HasCertificate reports whether the gateway has a TLS certificate for a host, or is configured to obtain a certificate for it. The
// host must be in lower case, without a port.
func (r *Routes) HasCertificate(host string) bool { return r.certificates.ServesHost(host) }

// These types describe the status of a gateway to operators.
type (
	Status      = edge.Status
	RouteState  = gateway.RouteState
	Instance    = gateway.Instance
	Crowd       = gateway.Crowd
	IssuerState = gateway.IssuerState
	Certificate = gateway.Certificate
	Diff        = edge.Diff
)

// Closed is the normal state of an instance's circuit breaker, in which the instance receives requests.
const Closed = gateway.Closed
