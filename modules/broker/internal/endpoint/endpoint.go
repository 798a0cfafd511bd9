// Package endpoint checks the URLs that outlets send HTTP requests to, and makes their transport.
package endpoint

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"syscall"
	"time"

	"holon/configs"
	"holon/modules/broker"
	"holon/modules/broker/internal/cleartext"
)

const (
	connectTimeout = 10 * time.Second
	// idleTimeout is below the 60 s after which common load balancers close an idle connection.
	idleTimeout = 50 * time.Second
	// http2PingAfter is how long an HTTP/2 connection may be silent. Without pings, all requests would keep using a dead one.
	http2PingAfter = 15 * time.Second
	maxHeaderBytes = 64 << 10
)

// Parse reads the URL of the setting key. Its errors are made by configs.Invalid, and repeat at most the host.
func Parse(key, text string, tlsSettings broker.TLS, insecure bool) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "":
		return nil, configs.Invalid(key, "must be a URL that begins with https:// and a host")
	case u.User != nil:
		return nil, configs.Invalid(key, "must not have a user or a password before its host: credentials have their own settings")
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // the zero Addr for a name
	if kind := forbiddenKind(ip); kind != "" {
		return nil, configs.Invalid(key, "must not name %s, which is %s", ip, kind)
	}
	policy := cleartext.Policy{TLSRequested: tlsSettings != broker.TLS{}, HasCredentials: true, Insecure: insecure}
	if err := policy.CheckURL(key, u, "https"); err != nil {
		return nil, err
	}
	return u, nil
}

// NewTransport keeps up to idle connections open. It uses the proxy that the environment names only if proxy is set.
func NewTransport(config *tls.Config, maxIdleConns int, useProxy bool) *http.Transport {
	t := &http.Transport{
		DialContext:            (&net.Dialer{Timeout: connectTimeout, Control: CheckAddress}).DialContext,
		TLSClientConfig:        config,
		TLSHandshakeTimeout:    connectTimeout,
		ForceAttemptHTTP2:      true,
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: http2PingAfter},
		MaxIdleConnsPerHost:    maxIdleConns,
		IdleConnTimeout:        idleTimeout,
		DisableCompression:     true,
		MaxResponseHeaderBytes: maxHeaderBytes,
	}
	if useProxy {
		t.Proxy = http.ProxyFromEnvironment
	}
	return t
}

// CheckAddress is for net.Dialer. It sees the address that a name has resolved to, so a DNS record cannot lead requests to a cloud's metadata
// service. Private addresses are allowed: only operators name endpoints.
func CheckAddress(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	if kind := forbiddenKind(to.Addr()); kind != "" {
		return fmt.Errorf("outlets do not connect to %s: check the host's DNS record", kind)
	}
	return nil
}

// awsMetadataAddr is the IPv6 address of EC2's metadata service, which is not link-local.
var awsMetadataAddr = netip.MustParseAddr("fd00:ec2::254")

// forbiddenKind names the kind of an address that no receiver has. It is empty for all others.
func forbiddenKind(ip netip.Addr) string {
	switch ip = ip.Unmap().WithZone(""); {
	case ip.IsLinkLocalUnicast():
		return "a link-local address"
	case ip.IsMulticast():
		return "a multicast address"
	case ip.IsUnspecified():
		return "an unspecified address"
	case ip == awsMetadataAddr:
		return "the address of a metadata service"
	}
	return ""
}
