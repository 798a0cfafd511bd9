package adapter

import (
	"encoding/base64"
	"net/http"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"holon/transport/contract"
	"holon/transport/trust"
)

// HeaderPrefix begins the names of headers by which gateways and nodes speak to each other and to services; clients cannot.
const HeaderPrefix = "X-Holon-"

// ViaMarker is in the name of every gateway in Via, by which a request tells whom it has passed.
const ViaMarker = ".holon-"

// Headers of a request between nodes; the handler does not see them.
const (
	headerModule = HeaderPrefix + "Module"
	// headerInstance is the "<node>~<boot>" that is meant: another process may have the address by now.
	headerInstance   = HeaderPrefix + "Instance"
	headerRemoteAddr = HeaderPrefix + "Remote"
	headerHello      = HeaderPrefix + "Hello"
	headerHost       = HeaderPrefix + "Host"
	headerStreaming  = HeaderPrefix + "Streams"
	// headerSignature and headerSigner are contract.Word, in base64.
	headerSignature = HeaderPrefix + "Word"
	headerSigner    = HeaderPrefix + "Word-By"
	// headerRefused is in an answer that says that the handler was not asked, and why.
	headerRefused = HeaderPrefix + "Refused"
)

// hopByHopHeaders are headers for one connection only (RFC 9110, section 7.6.1, and what was common before it), as net/http spells them.
var hopByHopHeaders = []string{"Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization", "Te", "Transfer-Encoding", "Upgrade"}

// CleanRequestHeaders takes out of a request's headers what is for one connection only, as net/http/httputil does on the way to another node.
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

// RemoveHopByHop takes out of headers what is for one connection only, but for the announcement of trailers.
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

// SetPrincipal has a request say who asks, for handlers and for services that are none of ours.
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
}

// SignPrincipal has a request to another node show that this gateway knows who asks. Streams are those that may go on for hours.
func SignPrincipal(h http.Header, auth *trust.PeerAuth) {
	if auth == nil {
		return
	}
	deadline := time.Now().Add(signatureLifetime)
	if h.Get(headerStreaming) != "" {
		deadline = time.Time{}
	}
	principal := readPrincipal(h) // as the other node reads it
	if signature := auth.Vouch(principal, deadline); !principal.Anonymous() {
		h.Set(headerSignature, base64.StdEncoding.EncodeToString([]byte(signature.Text)))
		h.Set(headerSigner, base64.StdEncoding.EncodeToString([]byte(signature.By)))
	}
}

// signatureLifetime is how long a handler may call other modules for who has asked, where the request is none that streams.
const signatureLifetime = time.Hour

// takeSignature takes what Vouch has written out of the headers, which are the handler's.
func takeSignature(h http.Header) (signature contract.Signature) {
	for name, to := range map[string]*string{headerSignature: &signature.Text, headerSigner: &signature.By} {
		raw, err := base64.StdEncoding.DecodeString(h.Get(name))
		if err == nil {
			*to = string(raw)
		}
		h.Del(name)
	}
	return signature
}

// readPrincipal is who asks by what Introduce has written.
func readPrincipal(h http.Header) contract.Principal {
	principal := contract.Principal{Subject: h.Get(HeaderPrefix + "Subject"), Key: h.Get(HeaderPrefix + "Key"), Scopes: strings.Fields(h.Get(HeaderPrefix + "Scopes"))}
	if roles := h.Get(HeaderPrefix + "Roles"); roles != "" {
		principal.Roles = strings.Split(roles, ",")
	}
	return principal
}

// SetTarget has a request find a module on another node. From is the client's address and port, host what it asks for.
func SetTarget(h http.Header, module, instance, remoteAddr, host string) {
	h.Set(headerModule, module)
	h.Set(headerInstance, instance)
	h.Set(headerRemoteAddr, remoteAddr)
	h.Set(headerHost, host)
}

// SetStreaming says of a request that it may go on for hours: it ends when its node, or its gateway, begins to go.
func SetStreaming(h http.Header) { h.Set(headerStreaming, "1") }

// RefusalReason says why a node has not asked its handler; ok is false for an answer of the handler's.
func RefusalReason(resp *http.Response) (reason string, ok bool) {
	if resp.StatusCode != http.StatusServiceUnavailable {
		return "", false
	}
	reason = resp.Header.Get(headerRefused)
	return reason, reason != ""
}
