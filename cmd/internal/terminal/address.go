package terminal

import (
	"net"
	"strings"
)

// IsSocketPath reports whether an address is that of a Unix socket, whose file says who may use it.
func IsSocketPath(at string) bool { return strings.HasPrefix(at, "/") || strings.HasPrefix(at, "@") }

// IsLoopback reports whether only this machine reaches an address.
func IsLoopback(at string) bool {
	if IsSocketPath(at) {
		return true
	}
	host, _, err := net.SplitHostPort(at)
	ip := net.ParseIP(host)
	return err == nil && ip != nil && ip.IsLoopback()
}

// URL is where a person finds what listens at an address.
func URL(scheme, at string) string {
	if IsSocketPath(at) {
		return "unix:" + at
	}
	return scheme + "://" + reachable(at)
}

// reachable is the address that a client on this machine uses.
func reachable(at string) string {
	host, port, err := net.SplitHostPort(at)
	if ip := net.ParseIP(host); err == nil && ip != nil && ip.IsUnspecified() {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return at
}
