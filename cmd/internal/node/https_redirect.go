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
	"holon/modules/gateway/gatewayfx"
	"holon/transport/web"
)

// redirect sends clients of plain HTTP to the same address with HTTPS.
type redirect struct {
	// serves reports whether the public port has a certificate for a host. public returns that port's address.
	serves func(host string) bool
	public func() string
}

// newRedirect returns nil on a node without a gateway, or without TLS. It refuses a redirect to a public port that has no TLS.
func newRedirect(s *settings.Settings, gateway *gatewayfx.Routes, secure *tls.Config, public func() string) (h http.Handler, err error) {
	switch {
	case gateway == nil:
	case secure != nil:
		h = redirect{serves: gateway.HasCertificate, public: public}
	case s.Config.HTTP.Redirect.Addr != "":
		err = &exit.Error{Code: exit.Config, Text: fmt.Sprintf("http.redirect.addr (from %s) redirects to HTTPS, but the public port has no TLS", s.Origin("http.redirect.addr")),
			Next: "set gateway.acme.hosts or gateway.tls.cert_file, or remove http.redirect.addr"}
	}
	return h, err
}

func (d redirect) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Connection", "close") // the client's next request goes to the other port
	asked := url.URL{Host: r.Host}
	host := strings.TrimSuffix(strings.ToLower(asked.Hostname()), ".")
	if !d.serves(host) {
		web.WriteRefusal(w, r, http.StatusMisdirectedRequest, "unknown_host", "this port only redirects to HTTPS, and the gateway has no certificate for this host")
		return
	}
	// A client of port 80 goes to 443, whichever ports NAT or a container forwards these two to.
	port := "443"
	if _, own, err := net.SplitHostPort(d.public()); err == nil && asked.Port() != "" && asked.Port() != "80" {
		port = own
	}
	target := r.URL.RequestURI()
	if !strings.HasPrefix(target, "/") { // as in OPTIONS *
		target = "/"
	}
	w.Header().Set("Location", "https://"+strings.TrimSuffix(net.JoinHostPort(host, port), ":443")+target)
	w.WriteHeader(http.StatusPermanentRedirect)
}
