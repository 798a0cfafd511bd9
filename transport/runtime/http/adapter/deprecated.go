package adapter

import (
	"net"
	"net/http"

	"holon/transport/contract"
	"holon/transport/runtime/peers/trust"
)

// Deprecated: Use [Adapter.State].
//
//go:fix inline
func (a *Adapter) Serves(module string) (serving, healthy bool) { return a.State(module) }

// Deprecated: Use [HeaderPrefix].
//
//go:fix inline
const Ours = HeaderPrefix

// Deprecated: Use [ViaMarker].
//
//go:fix inline
const Gateway = ViaMarker

// Deprecated: Use [CleanRequestHeaders].
//
//go:fix inline
func Unhop(h http.Header) { CleanRequestHeaders(h) }

// Deprecated: Use [RemoveHopByHop].
//
//go:fix inline
func DropHop(h http.Header) { RemoveHopByHop(h) }

// Deprecated: Use [SetPrincipal].
//
//go:fix inline
func Introduce(h http.Header, principal contract.Principal) { SetPrincipal(h, principal) }

// Deprecated: Use [SignPrincipal].
//
//go:fix inline
func Vouch(h http.Header, auth *trust.PeerAuth) { SignPrincipal(h, auth) }

// Deprecated: Use [SetTarget].
//
//go:fix inline
func Address(h http.Header, module, instance, remoteAddr, host string) {
	SetTarget(h, module, instance, remoteAddr, host)
}

// Deprecated: Use [SetStreaming].
//
//go:fix inline
func Streams(h http.Header) { SetStreaming(h) }

// Deprecated: Use [RefusalReason].
//
//go:fix inline
func Refusal(resp *http.Response) (reason string, ok bool) { return RefusalReason(resp) }

// Deprecated: Use [Port.ServeConn].
//
//go:fix inline
func (p *Port) Take(c net.Conn) { p.ServeConn(c) }

// Deprecated: Use [Adapter.ServeLocal].
//
//go:fix inline
func (a *Adapter) ServeHere(w http.ResponseWriter, r *http.Request, module string) bool {
	return a.ServeLocal(w, r, module)
}

// Deprecated: Use [RecordCall].
//
//go:fix inline
func Measure(r *http.Request, module string) (end func(remote bool, httpStatus int, response http.Header)) {
	return RecordCall(r, module)
}

// Deprecated: Use [Port.CloseUntrusted].
//
//go:fix inline
func (p *Port) Review(isTrusted func(net.Conn) bool) { p.CloseUntrusted(isTrusted) }
