package advertise

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Auto has the address chosen by the route to a seed.
const Auto = "auto"

// Choice is an address and the reason for it.
type Choice struct {
	Addr   netip.Addr
	Reason string
	// Alternatives are the addresses that might have been right as well. Only a guess has any.
	Alternatives []InterfaceAddr
}

// ErrNameNotResolved marks the failure to resolve a name that DNS may get later.
var ErrNameNotResolved = errors.New("DNS does not have the name")

// ErrIsolated says that no other machine can reach this one.
var ErrIsolated = errors.New("this machine has only loopback and link-local addresses")

// Choose returns the address that a value of --listen means: auto, an interface, a network or a host name.
func (m Machine) Choose(ctx context.Context, listen string, seeds []Seed) (Choice, error) {
	if listen == Auto {
		return m.chooseAutomatically(seeds)
	}
	if network, err := netip.ParsePrefix(listen); err == nil {
		in := m.matchingAddrs(func(a InterfaceAddr) bool { return network.Contains(a.Addr) })
		if len(in) == 0 {
			return Choice{}, fmt.Errorf("this machine has no address in %s; %s", listen, m.describeAddrs())
		}
		return m.chooseAmong(in, seeds, "this machine's address in "+listen), nil
	}
	if on := m.matchingAddrs(func(a InterfaceAddr) bool { return a.Interface == listen }); len(on) > 0 {
		return m.chooseAmong(on, seeds, "the address of interface "+listen), nil
	}
	return m.chooseByHostName(ctx, listen, seeds)
}

// chooseByHostName chooses among the addresses of a host name.
func (m Machine) chooseByHostName(ctx context.Context, name string, seeds []Seed) (Choice, error) {
	addrs, err := m.resolve(ctx, name)
	switch {
	case err != nil && strings.Contains(name, "."):
		return Choice{}, fmt.Errorf("%w: %w", ErrNameNotResolved, err)
	case err != nil:
		return Choice{}, fmt.Errorf("%s is neither a known host name nor an interface with an address; %s", name, m.describeAddrs())
	}
	// Many machines have their own name in /etc/hosts as 127.0.1.1.
	own := m.matchingAddrs(func(a InterfaceAddr) bool {
		return slices.Contains(addrs, a.Addr) && (!a.Addr.IsLoopback() || strings.EqualFold(name, "localhost"))
	})
	if len(own) == 0 {
		return Choice{}, fmt.Errorf("%s resolves to %s, which other machines cannot use to reach this machine; %s", name, addrs[0], m.describeAddrs())
	}
	return m.chooseAmong(own, seeds, "the address of "+name), nil
}

// defaultRouteProbes are addresses that only a default route leads to: they are reserved for documentation.
var defaultRouteProbes = []netip.Addr{netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("2001:db8::1")}

// chooseAutomatically takes the address of the route to a seed. Without one it takes the machine's only address, or else that of the default route.
func (m Machine) chooseAutomatically(seeds []Seed) (Choice, error) {
	usable := m.usableAddrs()
	if c, ok := m.chooseByRouteToSeed(seeds, usable); ok {
		return c, nil
	}
	if len(usable) == 0 {
		return Choice{}, ErrIsolated
	}
	onOtherInterfaces := func(from InterfaceAddr) []InterfaceAddr {
		return slices.DeleteFunc(slices.Clone(usable), func(a InterfaceAddr) bool { return a.Interface == from.Interface })
	}
	for _, to := range defaultRouteProbes {
		from, _ := m.Route(to)
		if i := slices.IndexFunc(usable, func(a InterfaceAddr) bool { return a.Addr == from }); i >= 0 {
			return Choice{Addr: from, Reason: "the default route is on " + usable[i].Interface, Alternatives: onOtherInterfaces(usable[i])}, nil
		}
	}
	if len(onOtherInterfaces(usable[0])) > 0 {
		return Choice{}, fmt.Errorf("there is neither a route to a seed nor a default route to choose a network by; %s", m.describeAddrs())
	}
	return Choice{Addr: usable[0].Addr, Reason: usable[0].Interface + " is the only interface to other machines"}, nil
}

// chooseByRouteToSeed returns the candidate that a seed names, or else the one that packets to a seed come from.
func (m Machine) chooseByRouteToSeed(seeds []Seed, candidates []InterfaceAddr) (c Choice, ok bool) {
	for _, s := range seeds {
		for _, to := range s.Addrs {
			from, _ := m.Route(to)
			switch i := slices.IndexFunc(candidates, func(a InterfaceAddr) bool { return a.Addr == to || a.Addr == from }); {
			case i < 0 || to.IsLoopback():
			case m.Has(to) && candidates[i].Addr == to:
				return Choice{Addr: to, Reason: fmt.Sprintf("seed %s names this address of %s", s.Host, candidates[i].Interface)}, true
			case !ok:
				c, ok = Choice{Addr: from, Reason: fmt.Sprintf("the route to seed %s is on %s", s.Host, candidates[i].Interface)}, true
			}
		}
	}
	return c, ok
}

// chooseAmong chooses one of the addresses that the user has narrowed the choice to.
func (m Machine) chooseAmong(candidates []InterfaceAddr, seeds []Seed, reason string) Choice {
	if c, ok := m.chooseByRouteToSeed(seeds, candidates); ok {
		return Choice{Addr: c.Addr, Reason: reason}
	}
	first := candidates[0]
	others := slices.DeleteFunc(candidates, func(a InterfaceAddr) bool { return a.Interface == first.Interface })
	return Choice{Addr: first.Addr, Reason: reason, Alternatives: others}
}

// matchingAddrs returns the addresses that match, the best first: global before link-local and loopback, IPv4 before IPv6. Link-local IPv6
// addresses are left out, because gossip cannot carry their zone.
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

// usableAddrs are the addresses that other machines may reach. Private ones count.
func (m Machine) usableAddrs() []InterfaceAddr {
	return m.matchingAddrs(func(a InterfaceAddr) bool { return a.Addr.IsGlobalUnicast() })
}

// describeAddrs lists them for an error.
func (m Machine) describeAddrs() string {
	if len(m.usableAddrs()) == 0 {
		return "it has only loopback and link-local addresses"
	}
	return "this machine has " + FormatAddrs(m.usableAddrs())
}

// FormatAddrs writes addresses for a message.
func FormatAddrs(addrs []InterfaceAddr) string {
	texts := make([]string, len(addrs))
	for i, a := range addrs {
		texts[i] = a.String()
	}
	return strings.Join(texts, ", ")
}
