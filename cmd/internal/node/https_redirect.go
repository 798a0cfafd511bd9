package node

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/gateway/runtime/edge"
	"holon/transport/runtime/http/httpapi"
)

// httpsRedirect redirects plain HTTP requests to the same host and path with HTTPS.
type httpsRedirect struct {
	// hasCertificate reports whether the public port has a certificate for a host. publicAddr returns that port's address.
	hasCertificate func(host string) bool
	publicAddr     func() string
}

// newHTTPSRedirect returns the handler of the redirect port, or nil if the node has no gateway or no TLS. It returns an error if
// http.redirect.addr is set for a gateway without TLS.
func newHTTPSRedirect(s *settings.Settings, gateway *edge.Routes, tlsConfig *tls.Config, publicAddr func() string) (h http.Handler, err error) {
	switch {
	case gateway == nil:
	case tlsConfig != nil:
		h = httpsRedirect{hasCertificate: gateway.HasCertificate, publicAddr: publicAddr}
	case s.Config.HTTP.Redirect.Addr != "":
		err = &exit.Error{Code: exit.Config, Text: fmt.Sprintf("http.redirect.addr (from %s) redirects to HTTPS, but the public port has no TLS", s.Origin("http.redirect.addr")),
			Next: "set gateway.acme.hosts or gateway.tls.cert_file, or remove http.redirect.addr"}
	}
	return h, err
}

func (h httpsRedirect) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close") // the client's next request goes to the other port
	requested := url.URL{Host: r.Host}
	host := strings.TrimSuffix(strings.ToLower(requested.Hostname()), ".")
	if !h.hasCertificate(host) {
		httpapi.WriteRefusal(w, r, http.StatusMisdirectedRequest, "unknown_host", "this port only redirects to HTTPS, and the gateway has no certificate for this host")
		return
	}
	// If the client used port 80, redirect it to port 443, whatever the local HTTPS port is. NAT or a container may map both standard
	// ports to other local ports.
	port := "443"
	if _, publicPort, err := net.SplitHostPort(h.publicAddr()); err == nil && requested.Port() != "" && requested.Port() != "80" {
		port = publicPort
	}
	target := r.URL.RequestURI()
	if !strings.HasPrefix(target, "/") { // as in OPTIONS *
		target = "/"
	}
	w.Header().Set("Location", "https://"+strings.TrimSuffix(net.JoinHostPort(host, port), ":443")+target)
	w.WriteHeader(http.StatusPermanentRedirect)
}
