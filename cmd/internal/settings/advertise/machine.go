// Package advertise chooses the IP address by which other machines reach a node. It looks at the network interfaces and the routing table,
// and resolves names. It sends nothing else, and opens no port.
package advertise

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Machine is what there is to choose from.
type Machine struct {
	// Addrs are those of the interfaces that are up, in the order of the system.
	Addrs []InterfaceAddr
	// Route returns the source address of packets to an address, and false where there is no route.
	Route func(to netip.Addr) (netip.Addr, bool)
	// Lookup resolves a name.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
}

// InterfaceAddr is an address of an interface.
type InterfaceAddr struct {
	Interface string
	Addr      netip.Addr
}

func (a InterfaceAddr) String() string { return fmt.Sprintf("%s on %s", a.Addr, a.Interface) }

// ThisMachine returns the machine that the process runs on.
func ThisMachine() (Machine, error) {
	m := Machine{Route: routeSource, Lookup: func(ctx context.Context, host string) ([]netip.Addr, error) {
		return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}}
	interfaces, err := net.Interfaces()
	if err != nil {
		return m, fmt.Errorf("cannot list the network interfaces: %w", err)
	}
	for _, in := range interfaces {
		addrs, err := in.Addrs()
		if err != nil || in.Flags&net.FlagUp == 0 { // it may have gone meanwhile
			continue
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				m.Addrs = append(m.Addrs, InterfaceAddr{in.Name, p.Addr()})
			}
		}
	}
	return m, nil
}

// routeSource asks the kernel: connecting a UDP socket chooses its source address and sends nothing.
func routeSource(to netip.Addr) (netip.Addr, bool) {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9)))
	if err != nil {
		return netip.Addr{}, false
	}
	defer c.Close() //nolint:errcheck // nothing was sent
	from, err := netip.ParseAddrPort(c.LocalAddr().String())
	return from.Addr(), err == nil
}

// IsLocal reports whether an address leads to the machine that the process runs on.
func IsLocal(ip netip.Addr) bool {
	m, _ := ThisMachine() // without its interfaces only loopback is known
	return m.Has(ip)
}

// Has reports whether an address leads to the machine.
func (m Machine) Has(ip netip.Addr) bool {
	return ip.IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(m.Addrs, func(a InterfaceAddr) bool { return a.Addr == ip })
}

// Seed is a host of --join, with its addresses. It has none while its name does not resolve.
type Seed struct {
	Host  string
	Addrs []netip.Addr
}

// lookupTimeout is how long a name may take to resolve.
const lookupTimeout = 2 * time.Second

// Resolve looks up all hosts at once.
func (m Machine) Resolve(ctx context.Context, hosts []string) []Seed {
	seeds := make([]Seed, len(hosts))
	var group sync.WaitGroup
	for i, host := range hosts {
		group.Go(func() {
			addrs, _ := m.resolve(ctx, host) // the cluster reports seeds that do not resolve
			seeds[i] = Seed{host, addrs}
		})
	}
	group.Wait()
	return seeds
}

// resolve returns the addresses of a host, sorted with IPv4 first, so that all nodes choose alike.
func (m Machine) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := m.Lookup(ctx, host)
	addrs := make([]netip.Addr, len(found))
	for i, ip := range found {
		addrs[i] = ip.Unmap()
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return addrs, err
}
