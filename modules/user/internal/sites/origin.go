package sites

import (
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"
)

// maxNameLength is the length of the longest host name.
const maxNameLength = 253

// A browser reads a name whose last label is a number as an IP address, so that label must begin with a letter.
var namePattern = regexp.MustCompile(`^([a-z0-9_-]{1,63}\.)*[a-z][a-z0-9_-]{0,62}$`)

var defaultPorts = map[string]string{"http": "80", "https": "443"}

// origin is the scheme, the host name or IP address, and the port of a site, as browsers spell them. The zero value means none.
type origin struct {
	scheme, name string
	// port is empty for the scheme's default.
	port string
}

func newOrigin(scheme, name, port string) origin {
	if port == defaultPorts[scheme] {
		port = ""
	}
	return origin{scheme: scheme, name: name, port: port}
}

// originOf returns the origin of an absolute URL, or the zero origin.
func originOf(address string) origin {
	u, err := url.Parse(address)
	if err != nil || defaultPorts[u.Scheme] == "" {
		return origin{}
	}
	name, port, ok := splitHost(u.Host)
	if !ok {
		return origin{}
	}
	return newOrigin(u.Scheme, name, port)
}

func (o origin) String() string { return o.scheme + "://" + joinHost(o.name, o.port) }

func (o origin) hasHost(name, port string) bool { return o == newOrigin(o.scheme, name, port) }

func joinHost(name, port string) string { return strings.TrimSuffix(net.JoinHostPort(name, port), ":") }

// CleanHost returns a request's host in its usual spelling, which has at most 259 bytes, or "" if it is no host.
func CleanHost(host string) string {
	name, port, ok := splitHost(host)
	if !ok {
		return ""
	}
	return joinHost(name, port)
}

// splitHost checks a host with an optional port, and returns both in their usual spelling.
func splitHost(host string) (name, port string, ok bool) {
	name, port, err := net.SplitHostPort(host)
	if err != nil {
		name, port, err = net.SplitHostPort(host + ":")
	}
	if err != nil {
		return "", "", false
	}
	if port != "" {
		number, err := strconv.ParseUint(port, 10, 16)
		if err != nil || number == 0 {
			return "", "", false
		}
		port = strconv.FormatUint(number, 10)
	}
	if addr, err := netip.ParseAddr(name); err == nil {
		return addr.String(), port, addr.Zone() == ""
	}
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	return name, port, IsDomain(name)
}

// IsOrigin reports whether a text is an HTTP or HTTPS URL that has nothing but a host, a port and a final slash.
func IsOrigin(text string) bool {
	_, host, _ := strings.Cut(strings.TrimSuffix(text, "/"), "://")
	return originOf(text) != origin{} && !strings.ContainsAny(host, "/?#@")
}

// IsDomain reports whether a text is a host name in lower case. An IP address is none.
func IsDomain(text string) bool { return len(text) <= maxNameLength && namePattern.MatchString(text) }

// IsInDomain reports whether the host of a URL is at or below a domain.
func IsInDomain(address, domain string) bool { return isAtOrBelow(originOf(address).name, domain) }

// isAtOrBelow reports whether a name belongs to a domain. As in browsers, nothing belongs to a top-level domain such as com or localhost.
func isAtOrBelow(name, domain string) bool {
	return name == domain || strings.Contains(domain, ".") && strings.HasSuffix(name, "."+domain)
}

// isLoopback reports whether a name stands for the browser's own machine.
func isLoopback(name string) bool { return isLocalhost(name) || strings.HasSuffix(name, ".localhost") }

// isLocalhost reports whether a name is localhost itself, or a loopback address.
func isLocalhost(name string) bool {
	addr, err := netip.ParseAddr(name)
	return err == nil && addr.IsLoopback() || name == "localhost"
}
