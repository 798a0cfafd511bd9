package limit

import (
	"hash/maphash"
	"net/netip"
)

// ClientKey identifies a client for rate limiting: all requests with the same key share one allowance. Creating a key does not
// allocate. The zero key is valid.
type ClientKey struct {
	kind, id string
	network  netip.Prefix
}

// ClientKeyFromID returns the key of a client with an identifier, for example ClientKeyFromID("user", id).
func ClientKeyFromID(kind, id string) ClientKey { return ClientKey{kind: kind, id: id} }

// ClientKeyFromAddr returns the rate-limit key for a client's IP address. All IPv6 addresses in one /64 get the same key.
func ClientKeyFromAddr(a netip.Addr) ClientKey {
	return ClientKey{kind: "addr", network: ClientNetwork(a)}
}

// ClientNetwork returns the network that counts as one client. For IPv4, including IPv4-mapped addresses, that is the single address.
// For IPv6 it is the /64, because a host can pick new addresses in it at will (RFC 8981). Zones are ignored, and the zero Addr gives
// the zero Prefix.
func ClientNetwork(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	bits := 64
	if a.Is4() {
		bits = 32
	}
	p, _ := a.Prefix(bits) // bits is in range, so there is no error
	return p
}

// hash returns the rate limiter's table key for this client under one rate limit. The result is never 0. It has 64 bits, so the chance
// of any collision among 100,000 keys is 1 in 4 billion. The seed is secret, so a client cannot search for a collision.
func (k ClientKey) hash(seed maphash.Seed, policy string) uint64 {
	var h maphash.Hash
	h.SetSeed(seed)
	// Writes to a maphash.Hash never fail. The zero bytes separate ("a", "bc") from ("ab", "c").
	_, _ = h.WriteString(policy)
	_ = h.WriteByte(0)
	_, _ = h.WriteString(k.kind)
	_ = h.WriteByte(0)
	if k.network.IsValid() {
		b := k.network.Addr().As16()
		_, _ = h.Write(b[:])
	} else {
		_, _ = h.WriteString(k.id)
	}
	return max(h.Sum64(), 1)
}
