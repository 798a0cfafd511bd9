package proxy

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"holon/transport/runtime/http/httpapi"
)

// TrustedProxies lists the networks of the proxies in front of this gateway. Only their X-Forwarded headers are trusted.
type TrustedProxies []netip.Prefix

// UnixSocket is the entry of TrustedProxies for the peer of a Unix socket, which has no IP address.
var UnixSocket netip.Prefix

// ParseNetwork parses a network in CIDR notation, a single address, or "unix" for UnixSocket.
func ParseNetwork(text string) (netip.Prefix, error) {
	if text == "unix" {
		return UnixSocket, nil
	}
	if a, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	return netip.ParsePrefix(text)
}

func (t TrustedProxies) contains(a netip.Addr) bool {
	return slices.ContainsFunc(t, func(p netip.Prefix) bool { return p.Contains(a) || p == UnixSocket && !a.IsValid() })
}

// ClientAddr returns the IP address of the client. That is the connection's peer, unless the peer is a trusted proxy. Then it is the
// rightmost address in X-Forwarded-For that is not a trusted proxy. Entries further left may be forged.
func (t TrustedProxies) ClientAddr(r *http.Request) netip.Addr {
	sender := parseRemoteAddr(r.RemoteAddr)
	if len(t) == 0 || !t.contains(sender) {
		return sender
	}
	hops := forwardedFor(r)
	for _, hop := range slices.Backward(hops) {
		if hop == "unix:" && t.contains(netip.Addr{}) {
			continue // nginx writes this for a peer on a Unix socket
		}
		a, err := netip.ParseAddr(hop)
		if withPort, portErr := netip.ParseAddrPort(hop); err != nil && portErr == nil {
			a, err = withPort.Addr(), nil // some proxies include the port
		}
		if err != nil {
			break
		}
		if sender = a.Unmap(); !t.contains(sender) {
			break
		}
	}
	return sender
}

// ClientHost returns the host that the client has used, which may have a port.
func (t TrustedProxies) ClientHost(r *http.Request) string {
	if !t.contains(parseRemoteAddr(r.RemoteAddr)) {
		return r.Host
	}
	host, _, _ := strings.Cut(r.Header.Get("X-Forwarded-Host"), ",") // if several proxies have added a host, the first is the client's
	return cmp.Or(host, r.Host)
}

// BaseURL returns the scheme and the host that the client has used, followed by the path prefix that a trusted proxy has removed.
func (t TrustedProxies) BaseURL(r *http.Request) string {
	forwarded := http.Header{}
	t.setForwardedHeaders(r, forwarded, "")
	return forwarded.Get("X-Forwarded-Proto") + "://" + t.ClientHost(r) + forwarded.Get("X-Forwarded-Prefix")
}

// forwardedFor returns the entries of X-Forwarded-For. The nearest hop is last.
func forwardedFor(r *http.Request) (hops []string) {
	for _, line := range r.Header.Values("X-Forwarded-For") {
		for hop := range strings.SplitSeq(line, ",") {
			hops = append(hops, strings.TrimSpace(hop))
		}
	}
	return hops
}

func parseRemoteAddr(hostPort string) netip.Addr {
	a, _ := netip.ParseAddrPort(hostPort) // the zero value for a Unix socket
	return a.Addr().Unmap()
}

// setForwardedHeaders sets the X-Forwarded headers in out. It builds on the incoming ones only if they come from a trusted proxy.
// strip is the prefix that the route removes from the path.
func (t TrustedProxies) setForwardedHeaders(in *http.Request, out http.Header, strip string) {
	sender := parseRemoteAddr(in.RemoteAddr)
	var hops []string
	proto, host, prefix := "http", in.Host, strip
	if httpapi.IsTLS(in) {
		proto = "https"
	}
	if t.contains(sender) {
		hops = forwardedFor(in)
		proto = parseForwardedProto(in.Header.Get("X-Forwarded-Proto"), proto)
		host = cmp.Or(in.Header.Get("X-Forwarded-Host"), host)
		prefix = strings.TrimRight(in.Header.Get("X-Forwarded-Prefix"), "/") + strip
	}
	if sender.IsValid() { // a Unix socket has no address
		hops = append(hops, sender.String())
	}
	out.Set("X-Forwarded-Proto", proto)
	out.Set("X-Forwarded-Host", host)
	setOrDelete(out, "X-Forwarded-For", strings.Join(hops, ", "))
	setOrDelete(out, "X-Forwarded-Prefix", prefix)
}

// parseForwardedProto returns the client's scheme from an X-Forwarded-Proto value, or fallback. Some proxies write ws or wss, which
// count as http and https. If several proxies have added a scheme, the first is the client's.
func parseForwardedProto(value, fallback string) string {
	first, _, _ := strings.Cut(value, ",")
	switch strings.ToLower(strings.TrimSpace(first)) {
	case "http", "ws":
		return "http"
	case "https", "wss":
		return "https"
	default:
		return fallback
	}
}

// setOrDelete sets a header, or deletes it if value is empty.
func setOrDelete(h http.Header, name, value string) {
	if value == "" {
		h.Del(name)
		return
	}
	h.Set(name, value)
}
