package advertise

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Auto is the value of --listen that chooses the address from the routing table.
const Auto = "auto"

// AddressChoice is the IP address chosen for a node, with the reason for the choice.
type AddressChoice struct {
	Addr   netip.Addr
	Reason string
	// Alternatives are the other interfaces' addresses that could have been chosen instead. The list is empty unless the choice of
	// Addr was a guess.
	Alternatives []InterfaceAddr
}

// ErrNameNotResolved reports that a host name does not resolve. The caller may retry, because the DNS record may be created later.
var ErrNameNotResolved = errors.New("DNS does not have the name")

// ErrIsolated reports that this machine has no address that other machines can reach.
var ErrIsolated = errors.New("this machine has only loopback and link-local addresses")

// ChooseAddress returns the address for a value of --listen: auto, an interface, a network or a host name.
func (m Machine) ChooseAddress(ctx context.Context, listen string, seeds []Seed) (AddressChoice, error) {
	if listen == Auto {
		return m.chooseAutomatically(seeds)
	}
	if network, err := netip.ParsePrefix(listen); err == nil {
		in := m.matchingAddrs(func(a InterfaceAddr) bool { return network.Contains(a.Addr) })
		if len(in) == 0 {
			return AddressChoice{}, fmt.Errorf("this machine has no address in %s; %s", listen, m.describeAddrs())
		}
		return m.chooseAmong(in, seeds, "this machine's address in "+listen), nil
	}
	if on := m.matchingAddrs(func(a InterfaceAddr) bool { return a.Interface == listen }); len(on) > 0 {
		return m.chooseAmong(on, seeds, "the address of interface "+listen), nil
	}
	return m.chooseByHostName(ctx, listen, seeds)
}

// chooseByHostName resolves a host name, and chooses one of its addresses that this machine has.
func (m Machine) chooseByHostName(ctx context.Context, name string, seeds []Seed) (AddressChoice, error) {
	addrs, err := m.resolveHost(ctx, name)
	switch {
	case err != nil && strings.Contains(name, "."):
		return AddressChoice{}, fmt.Errorf("%w: %w", ErrNameNotResolved, err)
	case err != nil:
		return AddressChoice{}, fmt.Errorf("%s is neither a known host name nor an interface with an address; %s", name, m.describeAddrs())
	}
	// Skip loopback, because many machines map their own name to 127.0.1.1 in /etc/hosts.
	own := m.matchingAddrs(func(a InterfaceAddr) bool {
		return slices.Contains(addrs, a.Addr) && (!a.Addr.IsLoopback() || strings.EqualFold(name, "localhost"))
	})
	if len(own) == 0 {
		return AddressChoice{}, fmt.Errorf("%s resolves to %s, which other machines cannot use to reach this machine; %s", name, addrs[0], m.describeAddrs())
	}
	return m.chooseAmong(own, seeds, "the address of "+name), nil
}

// defaultRouteProbes are destinations whose route reveals the machine's default route. These addresses are reserved for documentation,
// so no other route leads to them.
var defaultRouteProbes = []netip.Addr{netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("2001:db8::1")}

// chooseAutomatically chooses the node's address for --listen auto. It takes the first of these that exists:
//   - the source address of the route to a node in --join
//   - the source address of the default route
//   - the address of the only usable interface
func (m Machine) chooseAutomatically(seeds []Seed) (AddressChoice, error) {
	usable := m.usableAddrs()
	if c, ok := m.chooseByRouteToSeed(seeds, usable); ok {
		return c, nil
	}
	if len(usable) == 0 {
		return AddressChoice{}, ErrIsolated
	}
	onOtherInterfaces := func(from InterfaceAddr) []InterfaceAddr {
		return slices.DeleteFunc(slices.Clone(usable), func(a InterfaceAddr) bool { return a.Interface == from.Interface })
	}
	for _, to := range defaultRouteProbes {
		from, _ := m.Route(to)
		if i := slices.IndexFunc(usable, func(a InterfaceAddr) bool { return a.Addr == from }); i >= 0 {
			return AddressChoice{Addr: from, Reason: "the default route is on " + usable[i].Interface, Alternatives: onOtherInterfaces(usable[i])}, nil
		}
	}
	if len(onOtherInterfaces(usable[0])) > 0 {
		return AddressChoice{}, fmt.Errorf("there is neither a route to a seed nor a default route to choose a network by; %s", m.describeAddrs())
	}
	return AddressChoice{Addr: usable[0].Addr, Reason: usable[0].Interface + " is the only interface to other machines"}, nil
}

// chooseByRouteToSeed chooses the local address that best reaches the seeds, which are the hosts in --join. If a seed is one of the
// candidates, that address wins. Otherwise it takes the candidate that the route to a seed uses as its source.
func (m Machine) chooseByRouteToSeed(seeds []Seed, candidates []InterfaceAddr) (c AddressChoice, ok bool) {
	for _, s := range seeds {
		for _, to := range s.Addrs {
			from, _ := m.Route(to)
			switch i := slices.IndexFunc(candidates, func(a InterfaceAddr) bool { return a.Addr == to || a.Addr == from }); {
			case i < 0 || to.IsLoopback():
			case m.HasAddr(to) && candidates[i].Addr == to:
				return AddressChoice{Addr: to, Reason: fmt.Sprintf("seed %s names this address of %s", s.Host, candidates[i].Interface)}, true
			case !ok:
				c, ok = AddressChoice{Addr: from, Reason: fmt.Sprintf("the route to seed %s is on %s", s.Host, candidates[i].Interface)}, true
			}
		}
	}
	return c, ok
}

// chooseAmong chooses one of several local addresses that match --listen. It prefers an address with a route to a node in --join, and
// otherwise takes the first.
func (m Machine) chooseAmong(candidates []InterfaceAddr, seeds []Seed, reason string) AddressChoice {
	if c, ok := m.chooseByRouteToSeed(seeds, candidates); ok {
		return AddressChoice{Addr: c.Addr, Reason: reason}
	}
	first := candidates[0]
	others := slices.DeleteFunc(candidates, func(a InterfaceAddr) bool { return a.Interface == first.Interface })
	return AddressChoice{Addr: first.Addr, Reason: reason, Alternatives: others}
}

// matchingAddrs returns the addresses that match, best first: global before link-local and loopback, and IPv4 before IPv6. It omits
// link-local IPv6 addresses, because gossip cannot carry their zone.
func (m Machine) matchingAddrs(match func(InterfaceAddr) bool) []InterfaceAddr {
	found := slices.DeleteFunc(slices.Clone(m.Addrs), func(a InterfaceAddr) bool { return !match(a) || a.Addr.Is6() && a.Addr.IsLinkLocalUnicast() })
	rank := func(a InterfaceAddr) int {
		if !a.Addr.IsGlobalUnicast() {
			return 1000 + a.Addr.BitLen()
		}
		return a.Addr.BitLen()
	}
	slices.SortStableFunc(found, func(a, b InterfaceAddr) int { return rank(a) - rank(b) })
	return found
}

// usableAddrs returns the addresses that other machines may be able to reach, including private ones.
func (m Machine) usableAddrs() []InterfaceAddr {
	return m.matchingAddrs(func(a InterfaceAddr) bool { return a.Addr.IsGlobalUnicast() })
}

// describeAddrs lists the usable addresses for an error message.
func (m Machine) describeAddrs() string {
	if len(m.usableAddrs()) == 0 {
		return "it has only loopback and link-local addresses"
	}
	return "this machine has " + FormatAddrs(m.usableAddrs())
}

// FormatAddrs formats addresses for a message.
func FormatAddrs(addrs []InterfaceAddr) string {
	texts := make([]string, len(addrs))
	for i, a := range addrs {
		texts[i] = a.String()
	}
	return strings.Join(texts, ", ")
}
