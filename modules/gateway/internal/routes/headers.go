package routes

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"holon/transport/adapter"
)

// HeaderKind says what a service may take a request header for.
type HeaderKind uint8

const (
	// OrdinaryHeader headers are passed on.
	OrdinaryHeader HeaderKind = iota
	// ReservedHeader headers are never passed on: the gateway writes them, or they look like one that frames the request.
	ReservedHeader
	// ProxyHeader headers are those in which a proxy names the client, or the address that the client asked for.
	ProxyHeader
	// UserHeader headers name a user. Clients send them as well as proxies.
	UserHeader
	// MethodOverrideHeader headers replace the method.
	MethodOverrideHeader
)

// headerKinds are by the names as net/http spells them.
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

// lookAlikeKinds are names whose look-alikes have another kind than they have themselves.
var lookAlikeKinds = map[string]HeaderKind{
	"X-Forwarded-For": ReservedHeader, "X-Forwarded-Proto": ReservedHeader, "X-Forwarded-Host": ReservedHeader, "X-Forwarded-Prefix": ReservedHeader,
	"Content-Length": ReservedHeader, "Transfer-Encoding": ReservedHeader, "Keep-Alive": ReservedHeader, "Proxy-Connection": ReservedHeader,
	"Proxy-Authorization": ReservedHeader, "Http2-Settings": ReservedHeader,
	"Content-Type": ProxyHeader, "Idempotency-Key": ProxyHeader, "X-Request-Id": ProxyHeader,
	// With _, these are variables that servers take from their proxy. By SCRIPT_NAME, gunicorn cuts the beginning off the path.
	"Script-Name": ProxyHeader, "Path-Info": ProxyHeader, "Remote-Addr": ProxyHeader, "Auth-User": ProxyHeader, "Sm-User": ProxyHeader,
}

// proxyVariablePrefixes begin the names in which a proxy describes a client's certificate or login. They are written with _.
var proxyVariablePrefixes = []string{"Ssl-", "Oidc-"}

// ClassifyHeader returns the kind of a header, whose name is canonical. CGI and its heirs read X_User and X.User as X-User, so a look-alike
// has the kind of the name that it resembles.
func ClassifyHeader(name string) HeaderKind {
	if like := ResembledHeader(name); like != "" {
		name = like
		if kind, ok := lookAlikeKinds[name]; ok {
			return kind
		}
		if slices.ContainsFunc(proxyVariablePrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			return ProxyHeader
		}
	}
	switch {
	case strings.HasPrefix(name, adapter.Ours):
		return ReservedHeader
	case strings.HasPrefix(name, "X-Forwarded") && lookAlikeKinds[name] == OrdinaryHeader:
		return ProxyHeader
	}
	return headerKinds[name]
}

// ResembledHeader returns the canonical name that a look-alike may be read as, and "" for a name of only letters, digits and dashes.
func ResembledHeader(name string) string {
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

// validatePassHeader refuses a name that pass_headers cannot let through.
func validatePassHeader(name string) error {
	switch canonical := http.CanonicalHeaderKey(name); {
	case !httpguts.ValidHeaderFieldName(name) || strings.Contains(name, "*"):
		return fmt.Errorf("must be whole names of headers, such as X-Real-IP, not %s", quote(name))
	case ClassifyHeader(canonical) == ReservedHeader || lookAlikeKinds[canonical] == ReservedHeader || canonical == "X-Request-Id":
		return fmt.Errorf("cannot pass %s, because the gateway sets or removes this header itself: leave it out", name)
	}
	return nil
}
