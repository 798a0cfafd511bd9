// Package advertise chooses the IP address at which other machines reach a node. [ThisMachine] reads the network interfaces, and
// [Machine.ChooseAddress] picks an address with the help of the routing table and DNS. The package sends only DNS queries, and listens on no
// port.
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

// Machine describes a machine's network. Tests fill it with made-up addresses and routes.
type Machine struct {
	// Addrs are the addresses of the interfaces that are up, in the system's order.
	Addrs []InterfaceAddr
	// Route returns the source address for packets to an address. It reports false if there is no route.
	Route func(to netip.Addr) (netip.Addr, bool)
	// Lookup resolves a host name.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
}

// InterfaceAddr is an IP address together with the name of its network interface.
type InterfaceAddr struct {
	Interface string
	Addr      netip.Addr
}

func (a InterfaceAddr) String() string { return fmt.Sprintf("%s on %s", a.Addr, a.Interface) }

// ThisMachine returns the machine that the process runs on.
func ThisMachine() (Machine, error) {
	m := Machine{Route: sourceAddrForRoute, Lookup: func(ctx context.Context, host string) ([]netip.Addr, error) {
		return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}}
	interfaces, err := net.Interfaces()
	if err != nil {
		return m, fmt.Errorf("cannot list the network interfaces: %w", err)
	}
	for _, in := range interfaces {
		addrs, err := in.Addrs()
		if err != nil || in.Flags&net.FlagUp == 0 { // the interface may have disappeared meanwhile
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

// sourceAddrForRoute returns the local address from which the kernel would send packets to an address. It finds that address by connecting a
// UDP socket, which sends nothing.
func sourceAddrForRoute(to netip.Addr) (netip.Addr, bool) {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9)))
	if err != nil {
		return netip.Addr{}, false
	}
	defer c.Close() //nolint:errcheck // nothing was sent
	from, err := netip.ParseAddrPort(c.LocalAddr().String())
	return from.Addr(), err == nil
}

// IsLocal reports whether ip belongs to the machine that the process runs on.
func IsLocal(ip netip.Addr) bool {
	m, _ := ThisMachine() // after an error, only loopback and wildcard addresses count
	return m.HasAddr(ip)
}

// HasAddr reports whether ip belongs to the machine. Loopback and wildcard addresses always do.
func (m Machine) HasAddr(ip netip.Addr) bool {
	return ip.IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(m.Addrs, func(a InterfaceAddr) bool { return a.Addr == ip })
}

// Seed is a host from --join with its addresses. Addrs is empty if the name does not resolve.
type Seed struct {
	Host  string
	Addrs []netip.Addr
}

// lookupTimeout limits the time to resolve one name.
const lookupTimeout = 2 * time.Second

// ResolveSeeds looks up the IP addresses of the hosts in --join, concurrently.
func (m Machine) ResolveSeeds(ctx context.Context, hosts []string) []Seed {
	seeds := make([]Seed, len(hosts))
	var group sync.WaitGroup
	for i, host := range hosts {
		group.Go(func() {
			addrs, _ := m.resolveHost(ctx, host) // the cluster reports seeds that do not resolve
			seeds[i] = Seed{host, addrs}
		})
	}
	group.Wait()
	return seeds
}

// resolveHost returns the sorted addresses of a host, IPv4 first, so that all nodes make the same choice.
func (m Machine) resolveHost(ctx context.Context, host string) ([]netip.Addr, error) {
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
