package adapter

import (
	"context"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/peers/trust"
)

// HeaderPrefix begins the names of the headers that gateways and nodes send to each other and to services. Clients cannot set such
// headers.
const HeaderPrefix = "X-Holon-"

// ViaMarker is part of the name that every gateway adds to the Via header. It shows that a request has passed through a gateway.
const ViaMarker = ".holon-"

// These headers have the facts of the user's sign-in: its time in seconds since 1970, and "true" if it had a second factor.
const (
	headerSignedInAt   = HeaderPrefix + "Signed-In-At"
	headerSecondFactor = HeaderPrefix + "Second-Factor"
)

// A gateway sets these headers when it forwards a request to another node, or that node sets them in its response. The module's
// handler does not see them.
const (
	headerModule = HeaderPrefix + "Module"
	// headerInstance names the process that the request is meant for, as "<node name>~<ID of the node's start>". Another process may
	// have taken over the address.
	headerInstance   = HeaderPrefix + "Instance"
	headerRemoteAddr = HeaderPrefix + "Remote"
	headerHello      = HeaderPrefix + "Hello"
	headerHost       = HeaderPrefix + "Host"
	headerStreaming  = HeaderPrefix + "Streams"
	// These three carry the fields of a contract.Signature, in base64.
	headerSignature       = HeaderPrefix + "Word"
	headerSignInSignature = HeaderPrefix + "Word-Sign-In"
	headerSigner          = HeaderPrefix + "Word-By"
	// headerValues carries the values of contract.ContextValue.
	headerValues = HeaderPrefix + "Values"
	// headerOriginal carries an [original].
	headerOriginal = HeaderPrefix + "Original"
	// headerDeadline is set in an interim response. It names a deadline that the gateway must clear; see [deadlines].
	headerDeadline = HeaderPrefix + "Deadline"
	// headerRefused is set in a response if the node has not called the handler. It holds the reason.
	headerRefused = HeaderPrefix + "Refused"
)

// hopByHopHeaders lists the headers that apply to only one connection (RFC 9110, section 7.6.1, and older practice), in the canonical
// spelling of net/http.
var hopByHopHeaders = []string{"Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Te", "Transfer-Encoding", "Upgrade"}

// CleanRequestHeaders removes the hop-by-hop headers and the Trailer header from a request, but keeps "Te: trailers" and a requested
// upgrade. net/http/httputil does the same to a request that it forwards.
func CleanRequestHeaders(h http.Header) {
	upgrade := ""
	if httpguts.HeaderValuesContainsToken(h["Connection"], "Upgrade") {
		upgrade = h.Get("Upgrade")
	}
	trailers := httpguts.HeaderValuesContainsToken(h["Te"], "trailers")
	RemoveHopByHop(h)
	h.Del("Trailer")
	if trailers {
		h.Set("Te", "trailers")
	}
	if upgrade != "" {
		h.Set("Connection", "Upgrade")
		h.Set("Upgrade", upgrade)
	}
}

// RemoveHopByHop removes the hop-by-hop headers, including those that the Connection header names. It keeps the Trailer header.
func RemoveHopByHop(h http.Header) {
	for _, value := range h["Connection"] {
		for name := range strings.SplitSeq(value, ",") {
			h.Del(strings.TrimSpace(name))
		}
	}
	for _, name := range hopByHopHeaders {
		delete(h, name)
	}
}

// SetPrincipal writes the authenticated user's identity into a request's X-Holon- headers, where handlers and outside services can
// read it.
func SetPrincipal(h http.Header, principal contract.Principal) {
	set := func(name, value string) {
		if value != "" {
			h.Set(HeaderPrefix+name, value)
		}
	}
	set("Subject", principal.Subject)
	set("Roles", strings.Join(principal.Roles, ","))
	set("Scopes", strings.Join(principal.Scopes, " "))
	set("Key", principal.Key)
	if !principal.SignedInAt.IsZero() {
		h.Set(headerSignedInAt, strconv.FormatInt(principal.SignedInAt.Unix(), 10))
	}
	if principal.HasSecondFactor {
		h.Set(headerSecondFactor, "true")
	}
}

// SetValues writes the values of contract.ContextValue into the headers of a request for a handler module.
func SetValues(ctx context.Context, h http.Header) {
	if values := callctx.EncodedValuesOf(ctx); values != "" {
		h.Set(headerValues, values)
	}
}

// SignPrincipal signs the user's identity that SetPrincipal has written into h. Another node can then verify that the identity comes
// from a gateway. SignPrincipal does nothing if auth is nil.
//
// For a stream, call SetStreaming first. A stream may run for hours, so its signature gets the longest possible lifetime.
func SignPrincipal(h http.Header, auth *trust.PeerAuth) {
	if auth == nil {
		return
	}
	principal := readPrincipal(h) // sign exactly what the other node will read
	signature := auth.Vouch(principal, signatureDeadline(h))
	if !principal.Anonymous() {
		h.Set(headerSignature, base64.StdEncoding.EncodeToString([]byte(signature.Text)))
		h.Set(headerSigner, base64.StdEncoding.EncodeToString([]byte(signature.By)))
	}
	if signature.WithSignIn != "" {
		h.Set(headerSignInSignature, base64.StdEncoding.EncodeToString([]byte(signature.WithSignIn)))
	}
}

// signatureDeadline returns until when a request's signature must be valid. It is zero for a stream.
func signatureDeadline(h http.Header) time.Time {
	if h.Get(headerStreaming) != "" {
		return time.Time{}
	}
	return time.Now().Add(signatureLifetime)
}

// signatureLifetime is how long the gateway's signature of a user's identity is valid, except for streams. Until it expires, the
// handler may call other modules on behalf of the user.
const signatureLifetime = time.Hour

// extractSignature returns the gateway's signature of the user's identity from h. It removes the signature's headers, so that the
// module's handler does not see them.
func extractSignature(h http.Header) contract.Signature {
	return contract.Signature{
		Text:       takeBase64Header(h, headerSignature),
		WithSignIn: takeBase64Header(h, headerSignInSignature),
		By:         takeBase64Header(h, headerSigner),
	}
}

// takeBase64Header removes a header from h, and returns its decoded value. A missing or malformed header gives "".
func takeBase64Header(h http.Header, name string) string {
	values := h[name]
	if delete(h, name); len(values) == 0 {
		return ""
	}
	raw, err := base64.StdEncoding.DecodeString(values[0])
	if err != nil {
		return ""
	}
	return string(raw)
}

// readPrincipal returns the authenticated user's identity from a request's X-Holon- headers.
func readPrincipal(h http.Header) contract.Principal {
	principal := contract.Principal{Subject: h.Get(HeaderPrefix + "Subject"), Key: h.Get(HeaderPrefix + "Key"), Scopes: strings.Fields(h.Get(HeaderPrefix + "Scopes"))}
	if roles := h.Get(HeaderPrefix + "Roles"); roles != "" {
		principal.Roles = strings.Split(roles, ",")
	}
	if text := h.Get(headerSignedInAt); text != "" {
		if seconds, err := strconv.ParseInt(text, 10, 64); err == nil {
			principal.SignedInAt = time.Unix(seconds, 0).UTC()
		}
	}
	principal.HasSecondFactor = h.Get(headerSecondFactor) == "true"
	return principal
}

// SetTarget sets the headers that route a request to a module's instance on another node. remoteAddr is the client's address and port.
// host is the Host header of the client's request.
func SetTarget(h http.Header, module, instance, remoteAddr, host string) {
	h.Set(headerModule, module)
	h.Set(headerInstance, instance)
	h.Set(headerRemoteAddr, remoteAddr)
	h.Set(headerHost, host)
}

// SetStreaming marks a request as a stream, which may run for hours. A stream is ended as soon as its node or its gateway begins to
// stop.
func SetStreaming(h http.Header) { h.Set(headerStreaming, "1") }

// RefusalReason returns the reason why a node has refused a request without calling its handler. refused is false for any other
// response.
func RefusalReason(resp *http.Response) (reason string, refused bool) {
	if resp.StatusCode != http.StatusServiceUnavailable {
		return "", false
	}
	reason = resp.Header.Get(headerRefused)
	return reason, reason != ""
}
