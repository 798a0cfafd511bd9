package proxy

import (
	"cmp"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"holon/transport/web"
)

// TrustedProxies are the networks of proxies in front of this gateway, whose X-Forwarded headers are believed.
type TrustedProxies []netip.Prefix

// UnixSocket stands among networks for the other end of a Unix socket, which has no address.
var UnixSocket netip.Prefix

// ParseNetwork takes a network, an address or "unix", the word for Socket.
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

// ClientAddr is the address of whoever asks: the sender, or, behind trusted proxies, the last of those named before them that is
// none of theirs. Whoever comes further left in the header may be made up.
func (t TrustedProxies) ClientAddr(r *http.Request) netip.Addr {
	sender := parseRemoteAddr(r.RemoteAddr)
	if len(t) == 0 || !t.contains(sender) {
		return sender
	}
	hops := forwardedFor(r)
	for _, hop := range slices.Backward(hops) {
		if hop == "unix:" && t.contains(netip.Addr{}) {
			continue // nginx says so of a socket in front of it
		}
		a, err := netip.ParseAddr(hop)
		if withPort, portErr := netip.ParseAddrPort(hop); err != nil && portErr == nil {
			a, err = withPort.Addr(), nil // some proxies name the port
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

// forwardedFor are the addresses of X-Forwarded-For, the nearest last.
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

// setForwardedHeaders puts into a request what its upstream may know of the way it came. Strip is what has been cut from its path.
func (t TrustedProxies) setForwardedHeaders(in *http.Request, out http.Header, strip string) {
	sender := parseRemoteAddr(in.RemoteAddr)
	chain := ""
	if sender.IsValid() { // a Unix socket has no address
		chain = sender.String()
	}
	proto, host, prefix := "http", in.Host, strip
	if web.Secured(in) {
		proto = "https"
	}
	if t.contains(sender) {
		if hops := forwardedFor(in); len(hops) > 0 && chain != "" {
			chain = strings.Join(hops, ", ") + ", " + chain
		} else if len(hops) > 0 {
			chain = strings.Join(hops, ", ")
		}
		proto = parseForwardedProto(in.Header.Get("X-Forwarded-Proto"), proto)
		host = cmp.Or(in.Header.Get("X-Forwarded-Host"), host)
		prefix = strings.TrimRight(in.Header.Get("X-Forwarded-Prefix"), "/") + strip
	}
	out.Set("X-Forwarded-Proto", proto)
	out.Set("X-Forwarded-Host", host)
	setOrDelete(out, "X-Forwarded-For", chain)
	setOrDelete(out, "X-Forwarded-Prefix", prefix)
}

// parseForwardedProto reads what a proxy says of the client's scheme. Some name that of a WebSocket, which is the same on the way. Where
// each of several proxies has added the scheme it was asked by, the first is the client's.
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

// setOrDelete leaves a header out that would say nothing.
func setOrDelete(h http.Header, name, value string) {
	if value == "" {
		h.Del(name)
		return
	}
	h.Set(name, value)
}
