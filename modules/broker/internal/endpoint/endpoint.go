// Package endpoint validates the URLs to which outlets send HTTP requests, and creates the HTTP transport for them.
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
	// idleTimeout is shorter than the 60 s after which common load balancers close an idle connection.
	idleTimeout = 50 * time.Second
	// http2PingAfter is how long an HTTP/2 connection may be silent before it is pinged. Without pings, all requests would keep using
	// a dead connection.
	http2PingAfter = 15 * time.Second
	maxHeaderBytes = 64 << 10
)

// ParseURL parses and validates the URL of an HTTP endpoint. settingKey is the name of the URL's setting. Errors are made by configs.Invalid.
// They quote at most the scheme and the host, because the rest of the URL may be secret.
func ParseURL(settingKey, text string, tlsSettings broker.TLS, insecure bool) (*url.URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "":
		return nil, configs.Invalid(settingKey, "must be a URL that begins with https:// and a host")
	case u.User != nil:
		return nil, configs.Invalid(settingKey, "must not have a user or a password before its host: credentials have their own settings")
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // ip is the zero Addr if the host is a name
	if kind := describeForbiddenAddr(ip); kind != "" {
		return nil, configs.Invalid(settingKey, "must not name %s, which is %s", ip, kind)
	}
	policy := cleartext.TLSPolicy{TLSRequested: tlsSettings != broker.TLS{}, HasCredentials: true, Insecure: insecure}
	if err := policy.CheckURL(settingKey, u, "https"); err != nil {
		return nil, err
	}
	return u, nil
}

// NewTransport returns an HTTP transport that refuses to dial link-local, multicast and other addresses that [CheckAddress] rejects.
// The transport uses the proxy from the environment variables only if useProxy is true.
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

// CheckAddress is a Control function for net.Dialer that rejects forbidden addresses. It runs after name resolution, so a DNS record
// cannot direct requests to a cloud's metadata service. Private addresses are allowed, because only operators configure endpoints.
func CheckAddress(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	if kind := describeForbiddenAddr(to.Addr()); kind != "" {
		return fmt.Errorf("outlets do not connect to %s: check the host's DNS record", kind)
	}
	return nil
}

// awsMetadataAddr is the IPv6 address of EC2's metadata service. It needs a check of its own because it is not link-local.
var awsMetadataAddr = netip.MustParseAddr("fd00:ec2::254")

// describeForbiddenAddr returns the reason why events must not be sent to ip, such as "a multicast address". It returns "" for an
// allowed address.
func describeForbiddenAddr(ip netip.Addr) string {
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
