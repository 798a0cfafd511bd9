package routes

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"holon/transport/runtime/http/adapter"
)

// HeaderKind classifies a request header by the harm that a forged value could do. The kind decides whether the proxy forwards,
// removes or rejects the header.
type HeaderKind uint8

const (
	// An OrdinaryHeader is forwarded.
	OrdinaryHeader HeaderKind = iota
	// A ReservedHeader is a request header that is never forwarded. Either the gateway sets the header itself, or its name resembles a
	// framing header, as Content_Length does.
	ReservedHeader
	// A ProxyHeader, such as X-Real-IP, is normally set by a proxy to describe the client or the original URL.
	ProxyHeader
	// A UserHeader names a user. Both clients and proxies send such headers.
	UserHeader
	// A MethodOverrideHeader replaces the request's method.
	MethodOverrideHeader
)

// headerKinds maps canonical header names to their kinds.
var headerKinds = map[string]HeaderKind{
	"X-Holon": ReservedHeader,

	"Forwarded": ProxyHeader, "X-Real-Ip": ProxyHeader, "X-Client-Ip": ProxyHeader, "X-Cluster-Client-Ip": ProxyHeader, "True-Client-Ip": ProxyHeader,
	"Cf-Connecting-Ip": ProxyHeader, "Client-Ip": ProxyHeader, "Fastly-Client-Ip": ProxyHeader, "X-Envoy-External-Address": ProxyHeader,
	"X-Original-Url": ProxyHeader, "X-Original-Uri": ProxyHeader, "X-Rewrite-Url": ProxyHeader, "X-Original-Host": ProxyHeader, "X-Host": ProxyHeader,
	"X-Auth-Request-User": ProxyHeader, "X-Auth-Request-Email": ProxyHeader, "X-Auth-Request-Groups": ProxyHeader,
	"Client-Cert": ProxyHeader, "X-Client-Cert": ProxyHeader, "Proxy": ProxyHeader,

	"X-User": UserHeader, "X-Remote-User": UserHeader, "Remote-User": UserHeader, "X-Webauth-User": UserHeader,

	"X-Http-Method-Override": MethodOverrideHeader, "X-Http-Method": MethodOverrideHeader, "X-Method-Override": MethodOverrideHeader,
}

// lookAlikeKinds classifies misspelled forms of these headers, such as Content_Length for Content-Length, which some servers treat as
// the real header. It does not apply to the correct spelling.
var lookAlikeKinds = map[string]HeaderKind{
	"X-Forwarded-For": ReservedHeader, "X-Forwarded-Proto": ReservedHeader, "X-Forwarded-Host": ReservedHeader, "X-Forwarded-Prefix": ReservedHeader,
	"Content-Length": ReservedHeader, "Transfer-Encoding": ReservedHeader, "Keep-Alive": ReservedHeader, "Proxy-Connection": ReservedHeader,
	"Proxy-Authorization": ReservedHeader, "Http2-Settings": ReservedHeader,
	"Content-Type": ProxyHeader, "Idempotency-Key": ProxyHeader, "X-Request-Id": ProxyHeader,
	// Some servers read these headers as CGI variables from their proxy, if the names are spelled with underscores. For example,
	// gunicorn strips the value of SCRIPT_NAME from the path.
	"Script-Name": ProxyHeader, "Path-Info": ProxyHeader, "Remote-Addr": ProxyHeader, "Auth-User": ProxyHeader, "Sm-User": ProxyHeader,
}

// proxyVariablePrefixes lists the prefixes of headers in which a proxy describes a client's certificate or login. Proxies spell these
// headers with _.
var proxyVariablePrefixes = []string{"Ssl-", "Oidc-"}

// ClassifyHeader returns the kind of a header, given its canonical name. CGI-style servers read X_User and X.User as X-User, so such a
// look-alike gets the kind of the name that it resembles.
func ClassifyHeader(name string) HeaderKind {
	if like := NormalizedHeaderName(name); like != "" {
		name = like
		if kind, ok := lookAlikeKinds[name]; ok {
			return kind
		}
		if slices.ContainsFunc(proxyVariablePrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			return ProxyHeader
		}
	}
	switch {
	case strings.HasPrefix(name, adapter.HeaderPrefix):
		return ReservedHeader
	case strings.HasPrefix(name, "X-Forwarded") && lookAlikeKinds[name] == OrdinaryHeader:
		return ProxyHeader
	}
	return headerKinds[name]
}

// NormalizedHeaderName returns the header that some servers would take name for, such as X-User for X_User. It returns "" if name has
// only letters, digits and dashes.
func NormalizedHeaderName(name string) string {
	if !strings.ContainsFunc(name, isSpecialChar) {
		return ""
	}
	return http.CanonicalHeaderKey(strings.Map(specialCharToDash, name))
}

func isSpecialChar(c rune) bool {
	return c != '-' && (c < '0' || c > '9') && (c < 'A' || c > 'Z') && (c < 'a' || c > 'z')
}

func specialCharToDash(c rune) rune {
	if isSpecialChar(c) {
		return '-'
	}
	return c
}

// validatePassHeadersEntry returns an error for a name that pass_headers must not contain.
func validatePassHeadersEntry(name string) error {
	switch canonical := http.CanonicalHeaderKey(name); {
	case !httpguts.ValidHeaderFieldName(name) || strings.Contains(name, "*"):
		return fmt.Errorf("must be whole names of headers, such as X-Real-IP, not %s", quote(name))
	case ClassifyHeader(canonical) == ReservedHeader || lookAlikeKinds[canonical] == ReservedHeader || canonical == "X-Request-Id":
		return fmt.Errorf("cannot pass %s, because the gateway sets or removes this header itself: leave it out", name)
	}
	return nil
}
