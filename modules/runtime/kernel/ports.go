package kernel

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Ports records the addresses on which the process listens. Before connecting to an address that a client has supplied, check the
// address against Ports. Otherwise the client could reach the admin port through a module.
//
// Ports is safe for concurrent use. A nil *Ports has no addresses.
type Ports struct {
	mu    sync.RWMutex
	addrs map[string]string
}

// Set records the address on which the process listens for a purpose, such as "admin".
func (p *Ports) Set(purpose string, addr net.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.addrs == nil {
		p.addrs = make(map[string]string)
	}
	p.addrs[purpose] = addr.String()
}

// All returns a copy of the listening addresses, keyed by their purpose, such as "admin".
func (p *Ports) All() map[string]string {
	all := make(map[string]string)
	if p == nil {
		return all
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	maps.Copy(all, p.addrs)
	return all
}

// OwnPortError reports that an address refers to one of the process's own ports.
type OwnPortError struct {
	// Address is the address as it was given, and Port is the purpose of the port, such as "admin".
	Address, Port string
}

func (e *OwnPortError) Error() string {
	return fmt.Sprintf("%s is the %s port of this holon node itself", e.Address, e.Port)
}

// Control is a function for net.Dialer.Control. It returns an *OwnPortError if the connection would go to one of the process's own
// ports.
func (p *Ports) Control(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	return p.rejectOwnAddress(address, to.Port(), func() []netip.Addr { return []netip.Addr{to.Addr()} })
}

// resolveTimeout limits the DNS lookup in Check.
const resolveTimeout = 2 * time.Second

// Check returns an *OwnPortError if a host:port refers to one of the process's own ports. It resolves a host name only if the port
// number matches. The name may resolve differently later, so a dialer must also use [Ports.Control].
func (p *Ports) Check(ctx context.Context, address string) error {
	host, port, splitErr := net.SplitHostPort(address)
	number, err := strconv.ParseUint(port, 10, 16)
	if splitErr != nil || err != nil {
		return nil //nolint:nilerr // the caller validates the form of the address
	}
	return p.rejectOwnAddress(address, uint16(number), func() []netip.Addr {
		if ip, err := netip.ParseAddr(host); err == nil {
			return []netip.Addr{ip}
		}
		if host == "" {
			return []netip.Addr{netip.IPv6Unspecified()}
		}
		ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
		defer cancel()
		all, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // a name that does not resolve yet is accepted
		return all
	})
}

// rejectOwnAddress returns an *OwnPortError if a connection to the given host and port would reach this process itself. resolve returns the
// host's IP addresses. It is called only if the process listens on that port number.
func (p *Ports) rejectOwnAddress(address string, port uint16, resolve func() []netip.Addr) error {
	var all []netip.Addr
	for purpose, text := range p.All() {
		own, err := netip.ParseAddrPort(text)
		if err != nil || own.Port() != port || port == 0 {
			continue
		}
		if all == nil {
			all = resolve()
		}
		if slices.ContainsFunc(all, func(ip netip.Addr) bool { return acceptsConnectionsTo(own.Addr(), ip) }) {
			return &OwnPortError{Address: address, Port: purpose}
		}
	}
	return nil
}

// acceptsConnectionsTo reports whether a socket that is bound to the first address accepts connections to the second. Comparing ports
// is not enough, because a service may use the same port on another address of this machine.
func acceptsConnectionsTo(bound, to netip.Addr) bool {
	bound, to = bound.Unmap().WithZone(""), to.Unmap().WithZone("")
	switch {
	case to.IsUnspecified(): // the operating system connects to loopback
		return bound.IsUnspecified() || bound.IsLoopback()
	case !bound.IsUnspecified():
		return bound == to
	default:
		return (bound.Is6() || to.Is4()) && isLocalAddr(to) // a socket on :: also accepts IPv4
	}
}

// isLocalAddr reports whether ip is an address of this machine.
func isLocalAddr(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	own, err := net.InterfaceAddrs()
	return err == nil && slices.ContainsFunc(own, func(a net.Addr) bool {
		n, err := netip.ParsePrefix(a.String())
		return err == nil && n.Addr().Unmap().WithZone("") == ip
	})
}
