// Package cleartext enforces a rule that all kinds of broker share: credentials are sent without TLS only to a loopback address, or if
// the setting insecure is true.
package cleartext

import (
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"holon/configs"
)

// TLSPolicy holds the settings that decide whether a connection to a broker requires TLS.
type TLSPolicy struct {
	// TLSRequested is true if use_tls or any setting under tls is set.
	TLSRequested bool
	// HasCredentials is true if a connection carries a password, a token or a signature.
	HasCredentials bool
	Insecure       bool
}

// exposesCredentials reports whether a connection to host without TLS would send credentials over the network. The result is false for
// a loopback address. It is also false if the operator has accepted the risk with the "insecure" setting.
func (p TLSPolicy) exposesCredentials(host string) bool {
	ip, _ := netip.ParseAddr(host) // ip is the zero Addr if host is a name
	return p.HasCredentials && !p.Insecure && !ip.IsLoopback() && !strings.EqualFold(host, "localhost")
}

// UseTLS reports whether to connect with TLS, for brokers that have a "use_tls" setting. TLS is used if it was requested, or if
// credentials would otherwise cross the network unencrypted. Each address is a URL or host:port.
func (p TLSPolicy) UseTLS(addresses ...string) bool {
	return p.TLSRequested || slices.ContainsFunc(addresses, func(address string) bool {
		if !strings.Contains(address, "://") {
			address = "//" + address
		}
		u, err := url.Parse(address)
		if err != nil {
			return p.exposesCredentials("")
		}
		return p.exposesCredentials(u.Hostname())
	})
}

// CheckDial returns an error if connecting to address (host:port) without TLS would expose credentials. Call it before each connection
// without TLS, because a local broker may direct the client to remote brokers.
func (p TLSPolicy) CheckDial(address string) error {
	if host, _, _ := net.SplitHostPort(address); p.exposesCredentials(host) { // host is empty if address is malformed
		return fmt.Errorf("credentials would go to %s without TLS: set use_tls: true, or insecure: true", address)
	}
	return nil
}

// CheckURL validates a broker's URL whose scheme decides whether TLS is used. key is the name of the URL's setting. Errors quote at
// most the scheme and the host, because the rest of the URL may be secret.
func (p TLSPolicy) CheckURL(key string, u *url.URL, tlsScheme string) error {
	switch {
	case u.Scheme == tlsScheme:
	case p.TLSRequested:
		return configs.Invalid(key, "begins with %s://, so the tls settings have no effect: write %s://, or remove them", u.Scheme, tlsScheme)
	case p.exposesCredentials(u.Hostname()):
		return configs.Invalid(key, "would send credentials and events to %s without TLS: use %s://, or set insecure: true", u.Hostname(), tlsScheme)
	}
	return nil
}
