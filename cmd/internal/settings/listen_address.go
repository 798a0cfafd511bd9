package settings

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"holon/cluster"
	"holon/cmd/internal/settings/advertise"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
)

// ListenHint is the advice that the user gets if a node cannot choose its own network address.
const ListenHint = "name the interface, network or address that the other nodes reach: --listen eth0, --listen 10.0.0.0/8 or --listen 10.0.0.5"

// ChooseNodeAddress fills in the address settings that depend on the machine's network: "gossip.addr", "node.addr" and "advertise". It
// may query DNS, so only commands that start a node or show its settings call it.
func (s *Settings) ChooseNodeAddress(ctx context.Context) error {
	c := &s.Config
	ip, notIP := netip.ParseAddr(c.Listen)
	needsChoice := c.Listen != "" && notIP != nil || ip.IsUnspecified() && c.Advertise == ""
	if !needsChoice && (len(c.Join) == 0 || !s.advertisesLoopback()) {
		return nil
	}
	m, err := advertise.ThisMachine()
	if err != nil && needsChoice {
		return &exit.Error{Code: exit.Config, Text: err.Error(), Next: "name the IP address: --listen 10.0.0.5"}
	}
	hosts := make([]string, len(c.Join))
	for i, seed := range c.Join {
		hosts[i], _, _ = net.SplitHostPort(cluster.SeedAddr(seed)) // configs has validated the seed
	}
	f := nodeAddressChooser{settings: s, machine: m, seeds: m.ResolveSeeds(ctx, hosts)}
	switch {
	case needsChoice:
		err = f.resolveListenSetting(ctx)
	case c.Listen == "":
		err = f.chooseAddressForRemoteSeeds(ctx)
	}
	if err != nil {
		return err
	}
	return f.checkReachableBySeeds()
}

// nodeAddressChooser chooses the address at which other nodes reach this node. It uses the settings, the machine's interfaces, and the
// addresses of the seeds, which are the nodes in --join.
type nodeAddressChooser struct {
	settings *Settings
	machine  advertise.Machine
	seeds    []advertise.Seed
}

// resolveListenSetting chooses an IP address if --listen is auto, a wildcard, an interface, a network or a host name.
func (f *nodeAddressChooser) resolveListenSetting(ctx context.Context) (err error) {
	s, listen := f.settings, f.settings.Config.Listen
	wildcard, notIP := netip.ParseAddr(listen)
	if notIP == nil {
		listen = advertise.Auto
	}
	switch s.ChosenAddress, err = f.machine.ChooseAddress(ctx, listen, f.seeds); {
	case errors.Is(err, advertise.ErrNameNotResolved):
		return fmt.Errorf("listen is %s: %w", listen, err)
	case err != nil:
		return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("listen is %s (%s), but %v", s.Config.Listen, s.Origin("listen"), err), Next: ListenHint}
	}
	s.ListenOn(cmp.Or(wildcard, s.ChosenAddress.Addr), s.ChosenAddress.Addr)
	return nil
}

// chooseAddressForRemoteSeeds picks a non-loopback address, so that the nodes in --join can reach this node from other machines. It
// applies when --listen is not set, and chooses as "--listen auto" would. It never changes an address that the user has set. It does
// nothing if insecure_network is set, because the node would expose an unauthenticated port.
func (f *nodeAddressChooser) chooseAddressForRemoteSeeds(ctx context.Context) error {
	s, m, seeds := f.settings, f.machine, f.seeds
	hasRemoteSeed := slices.ContainsFunc(seeds, func(seed advertise.Seed) bool {
		return len(seed.Addrs) == 0 && !strings.EqualFold(seed.Host, "localhost") ||
			slices.ContainsFunc(seed.Addrs, func(ip netip.Addr) bool { return !ip.IsLoopback() && !ip.IsUnspecified() })
	})
	if !hasRemoteSeed || s.Config.InsecureNetwork || f.firstKeySetToLoopback() != "" {
		return nil
	}
	found, err := m.ChooseAddress(ctx, advertise.Auto, seeds)
	for _, addr := range []string{s.Config.Node.Addr, s.Config.Gossip.Addr} {
		if at, bad := netip.ParseAddrPort(addr); bad == nil && !at.Addr().IsLoopback() {
			found, err = advertise.AddressChoice{Addr: at.Addr(), Reason: "the node's other port has this address"}, nil
		}
	}
	switch {
	case err == nil:
		s.ChosenAddress = found
		s.ListenOn(found.Addr, found.Addr)
	case errors.Is(err, advertise.ErrIsolated) && !slices.ContainsFunc(seeds, func(seed advertise.Seed) bool { return len(seed.Addrs) > 0 }):
		// No host in --join resolves yet, and this machine has only loopback. Stay on loopback, because the hosts may still resolve to
		// it.
	case !slices.ContainsFunc(seeds, func(seed advertise.Seed) bool { return slices.ContainsFunc(seed.Addrs, m.HasAddr) }):
		return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("this node needs an address that seed %s can reach, but %v", seeds[0].Host, err), Next: ListenHint}
	}
	return nil
}

// checkReachableBySeeds returns an error if no node in --join could connect back to this node. That is the case if this node
// advertises a loopback address and they are all on other machines. A host name that does not resolve yet counts as local. If any host
// is local, the node starts, and skips the remote hosts.
func (f *nodeAddressChooser) checkReachableBySeeds() error {
	s, m, seeds := f.settings, f.machine, f.seeds
	maybeHere := func(seed advertise.Seed) bool {
		return len(seed.Addrs) == 0 || slices.ContainsFunc(seed.Addrs, m.HasAddr)
	}
	if len(seeds) == 0 || !s.advertisesLoopback() || slices.ContainsFunc(seeds, maybeHere) {
		return nil
	}
	refusal := &exit.Error{Code: exit.Config, Text: fmt.Sprintf("seed %s is on another machine, which cannot reach this node on loopback", seeds[0].Host)}
	if key := f.firstKeySetToLoopback(); key != "" {
		refusal.Text += fmt.Sprintf(" (%s)", s.Origin(key))
		refusal.Next = "use --listen auto instead"
	} else {
		refusal.Next = "run the same command with --listen auto   (with --insecure-network, anyone who reaches that address controls the node)"
	}
	return refusal
}

// advertisesLoopback reports whether the node would advertise a loopback address for gossip or for calls.
func (s *Settings) advertisesLoopback() bool {
	if host := s.Config.Advertise; host != "" {
		return terminal.IsLoopback(net.JoinHostPort(host, "0"))
	}
	return terminal.IsLoopback(s.Config.Gossip.Addr) || terminal.IsLoopback(s.Config.Node.Addr)
}

// firstKeySetToLoopback returns the key of the first address setting that the user has set to loopback, or "" if there is none. It
// checks "gossip.addr", "node.addr" and "advertise".
func (f *nodeAddressChooser) firstKeySetToLoopback() string {
	s, c := f.settings, f.settings.Config
	for _, set := range [][2]string{{"gossip.addr", c.Gossip.Addr}, {"node.addr", c.Node.Addr}, {"advertise", net.JoinHostPort(c.Advertise, "0")}} {
		if s.Origin(set[0]).Layer != loader.FromDefault && terminal.IsLoopback(set[1]) {
			return set[0]
		}
	}
	return ""
}

// AdvertisedGossipAddr returns the address that other nodes should use for gossip with this node. Normally that is the setting
// "advertise", a host that may be empty. If gossip.advertise_port is set, the result is host:port, and the host defaults to that of
// gossip.addr.
func (s *Settings) AdvertisedGossipAddr() string {
	c := s.Config
	if c.Gossip.AdvertisePort == 0 {
		return c.Advertise
	}
	host, _, _ := net.SplitHostPort(c.Gossip.Addr) // configs has validated the address
	return net.JoinHostPort(cmp.Or(c.Advertise, host), strconv.Itoa(c.Gossip.AdvertisePort))
}
