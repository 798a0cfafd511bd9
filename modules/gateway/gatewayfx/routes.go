package gatewayfx

import (
	"holon/modules/gateway"
	"holon/modules/gateway/internal/acme"
	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/internal/edge"
)

// Routes are a gateway's routes to services outside, for those who operate it.
type Routes struct {
	*edge.Routes
	keys         *auth.Keyring
	certificates *acme.Manager
}

// HasKeys reports whether the gateway can check the user module's tokens without asking that module first.
func (r *Routes) HasKeys() bool { return r.keys.HasKeys() }

// Reload exchanges routes and rate limits for those of the settings: all of them, or none and an error. Requests under way go
// on as they began. A reload also makes the gateway repeat failed orders of certificates at once.
func (r *Routes) Reload(s *Settings) (Diff, error) {
	diff, err := r.Routes.Reload(s.routing())
	if err == nil {
		r.certificates.Retry()
	}
	return diff, err
}

// HasCertificate reports whether the public port has a certificate for a host, or requests one. The host is in lower case, without a port.
func (r *Routes) HasCertificate(host string) bool { return r.certificates.Serves(host) }

// What a gateway tells those who operate it.
type (
	Status      = edge.Status
	RouteState  = gateway.RouteState
	Instance    = gateway.Instance
	Crowd       = gateway.Crowd
	IssuerState = gateway.IssuerState
	Certificate = gateway.Certificate
	Diff        = edge.Diff
)

// Closed is the state of an instance's breaker when requests go through.
const Closed = gateway.Closed
