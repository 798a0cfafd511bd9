// Package cleartext has the rule that all brokers share: credentials go without TLS only to loopback, or with the setting insecure.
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

// Policy is what the settings of an outlet or inlet say about TLS.
type Policy struct {
	// TLSRequested is set by use_tls, and by any setting under tls.
	TLSRequested bool
	// HasCredentials says that a connection carries a password, a token or a signature.
	HasCredentials bool
	Insecure       bool
}

// exposesCredentials reports whether a connection without TLS to a host would break the rule.
func (p Policy) exposesCredentials(host string) bool {
	ip, _ := netip.ParseAddr(host) // the zero Addr for a name
	return p.HasCredentials && !p.Insecure && !ip.IsLoopback() && !strings.EqualFold(host, "localhost")
}

// UseTLS reports whether to use TLS for a broker that has the setting use_tls. Each address is a URL or host:port.
func (p Policy) UseTLS(addresses ...string) bool {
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

// CheckDial is called before each connection without TLS to host:port, because a broker on loopback may advertise others that are not.
func (p Policy) CheckDial(address string) error {
	if host, _, _ := net.SplitHostPort(address); p.exposesCredentials(host) { // host is empty for what is malformed
		return fmt.Errorf("credentials would go to %s without TLS: set use_tls: true, or insecure: true", address)
	}
	return nil
}

// CheckURL is for the setting key of a broker whose scheme decides. secure is the scheme with TLS. An error repeats at most the host.
func (p Policy) CheckURL(key string, u *url.URL, tlsScheme string) error {
	switch {
	case u.Scheme == tlsScheme:
	case p.TLSRequested:
		return configs.Invalid(key, "begins with %s://, so the tls settings have no effect: write %s://, or remove them", u.Scheme, tlsScheme)
	case p.exposesCredentials(u.Hostname()):
		return configs.Invalid(key, "would send credentials and events to %s without TLS: use %s://, or set insecure: true", u.Hostname(), tlsScheme)
	}
	return nil
}
