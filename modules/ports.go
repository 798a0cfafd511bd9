package modules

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

// Ports are where a process listens. What connects to addresses that others have named asks them first: nobody outside is to reach
// the admin port through a module. They are safe for concurrent use, and a nil *Ports has none.
type Ports struct {
	mu    sync.RWMutex
	addrs map[string]string
}

// Set notes where the process listens for something, such as "admin".
func (p *Ports) Set(purpose string, addr net.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.addrs == nil {
		p.addrs = make(map[string]string)
	}
	p.addrs[purpose] = addr.String()
}

// All are the addresses by what for.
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

// OwnPortError says that an address is one of the process's own ports.
type OwnPortError struct {
	// Address is as it was given, Port what the port is for.
	Address, Port string
}

func (e *OwnPortError) Error() string {
	return fmt.Sprintf("%s is the %s port of this holon node itself", e.Address, e.Port)
}

// Control is that of a net.Dialer which must not come back to this process. It refuses with an *OwnPortError.
func (p *Ports) Control(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	return p.checkNotOwn(address, to.Port(), func() []netip.Addr { return []netip.Addr{to.Addr()} })
}

// resolveTimeout bounds how long a name is looked up.
const resolveTimeout = 2 * time.Second

// Check refuses a host:port that means one of the ports, with an *OwnPortError. A name is looked up only where its port is one of
// them. What a name stands for may change, so whoever connects has Control look again.
func (p *Ports) Check(ctx context.Context, address string) error {
	host, port, splitErr := net.SplitHostPort(address)
	number, err := strconv.ParseUint(port, 10, 16)
	if splitErr != nil || err != nil {
		return nil //nolint:nilerr // the caller validates the form of the address
	}
	return p.checkNotOwn(address, uint16(number), func() []netip.Addr {
		if ip, err := netip.ParseAddr(host); err == nil {
			return []netip.Addr{ip}
		}
		if host == "" {
			return []netip.Addr{netip.IPv6Unspecified()}
		}
		ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
		defer cancel()
		all, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // one that is not known yet is nobody's
		return all
	})
}

// checkNotOwn asks for addresses only where the number is one of ours.
func (p *Ports) checkNotOwn(address string, port uint16, resolve func() []netip.Addr) error {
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

// acceptsConnectionsTo reports whether a socket that is bound to one address takes connections to another. A service may well have the same port
// on another address of this machine.
func acceptsConnectionsTo(bound, to netip.Addr) bool {
	bound, to = bound.Unmap().WithZone(""), to.Unmap().WithZone("")
	switch {
	case to.IsUnspecified(): // the kernel connects to loopback
		return bound.IsUnspecified() || bound.IsLoopback()
	case !bound.IsUnspecified():
		return bound == to
	default:
		return (bound.Is6() || to.Is4()) && isLocalAddr(to) // :: hears IPv4 too
	}
}

// isLocalAddr reports whether an address is one of this machine.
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
