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
	"holon/configs"
)

const ListenHint = "name the interface, network or address that the other nodes reach: --listen eth0, --listen 10.0.0.0/8 or --listen 10.0.0.5"

// FindAddress fills in gossip.addr, node.addr and advertise where they depend on the machine. It may ask DNS, so only what starts a node or
// shows its settings calls it.
func (s *Settings) FindAddress(ctx context.Context) error {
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
		hosts[i], _, _ = net.SplitHostPort(cluster.SeedAddr(seed)) // validated with the settings
	}
	f := addressFinder{settings: s, machine: m, seeds: m.Resolve(ctx, hosts)}
	switch {
	case needsChoice:
		err = f.resolveListen(ctx)
	case c.Listen == "":
		err = f.chooseForRemoteSeeds(ctx)
	}
	if err != nil {
		return err
	}
	return f.checkReachableBySeeds()
}

// addressFinder chooses the address of a node from its settings, the machine's interfaces and the resolved seeds.
type addressFinder struct {
	settings *Settings
	machine  advertise.Machine
	seeds    []advertise.Seed
}

// resolveListen follows a --listen that is not one IP address.
func (f *addressFinder) resolveListen(ctx context.Context) (err error) {
	s, listen := f.settings, f.settings.Config.Listen
	wildcard, notIP := netip.ParseAddr(listen)
	if notIP == nil {
		listen = advertise.Auto
	}
	switch s.ChosenAddress, err = f.machine.Choose(ctx, listen, f.seeds); {
	case errors.Is(err, advertise.ErrNameNotResolved):
		return fmt.Errorf("listen is %s: %w", listen, err)
	case err != nil:
		return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("listen is %s (%s), but %v", s.Config.Listen, s.Origin("listen"), err), Next: ListenHint}
	}
	s.ListenOn(cmp.Or(wildcard, s.ChosenAddress.Addr), s.ChosenAddress.Addr)
	return nil
}

// chooseForRemoteSeeds has a node without --listen take auto when a seed is not on loopback, or may turn out not to be. It opens no port that
// anyone could use without a certificate, and changes no address that the user has set.
func (f *addressFinder) chooseForRemoteSeeds(ctx context.Context) error {
	s, m, seeds := f.settings, f.machine, f.seeds
	hasRemoteSeed := slices.ContainsFunc(seeds, func(seed advertise.Seed) bool {
		return len(seed.Addrs) == 0 && !strings.EqualFold(seed.Host, "localhost") ||
			slices.ContainsFunc(seed.Addrs, func(ip netip.Addr) bool { return !ip.IsLoopback() && !ip.IsUnspecified() })
	})
	if !hasRemoteSeed || s.Config.InsecureNetwork || f.explicitLoopbackKey() != "" {
		return nil
	}
	found, err := m.Choose(ctx, advertise.Auto, seeds)
	for _, addr := range []string{s.Config.Node.Addr, s.Config.Gossip.Addr} {
		if at, bad := netip.ParseAddrPort(addr); bad == nil && !at.Addr().IsLoopback() {
			found, err = advertise.Choice{Addr: at.Addr(), Reason: "the node's other port has this address"}, nil
		}
	}
	switch {
	case err == nil:
		s.ChosenAddress = found
		s.ListenOn(found.Addr, found.Addr)
	case errors.Is(err, advertise.ErrIsolated) && !slices.ContainsFunc(seeds, func(seed advertise.Seed) bool { return len(seed.Addrs) > 0 }):
		// The names may turn out to be loopback, and nothing else could work here.
	case !slices.ContainsFunc(seeds, func(seed advertise.Seed) bool { return slices.ContainsFunc(seed.Addrs, m.Has) }):
		return &exit.Error{Code: exit.Config, Text: fmt.Sprintf("this node needs an address that seed %s can reach, but %v", seeds[0].Host, err), Next: ListenHint}
	}
	return nil
}

// checkReachableBySeeds keeps a node from starting that only other machines could join, and that they cannot reach. Where a seed is on this
// machine or does not resolve yet, the node starts, and the cluster passes over the seeds that are elsewhere.
func (f *addressFinder) checkReachableBySeeds() error {
	s, m, seeds := f.settings, f.machine, f.seeds
	maybeHere := func(seed advertise.Seed) bool { return len(seed.Addrs) == 0 || slices.ContainsFunc(seed.Addrs, m.Has) }
	if len(seeds) == 0 || !s.advertisesLoopback() || slices.ContainsFunc(seeds, maybeHere) {
		return nil
	}
	refusal := &exit.Error{Code: exit.Config, Text: fmt.Sprintf("seed %s is on another machine, which cannot reach this node on loopback", seeds[0].Host)}
	if key := f.explicitLoopbackKey(); key != "" {
		refusal.Text += fmt.Sprintf(" (%s)", s.Origin(key))
		refusal.Next = "use --listen auto instead"
	} else {
		refusal.Next = "run the same command with --listen auto   (with --insecure-network, anyone who reaches that address controls the node)"
	}
	return refusal
}

// advertisesLoopback reports whether other nodes would be told a loopback address for one of the two ports.
func (s *Settings) advertisesLoopback() bool {
	if host := s.Config.Advertise; host != "" {
		return terminal.IsLoopback(net.JoinHostPort(host, "0"))
	}
	return terminal.IsLoopback(s.Config.Gossip.Addr) || terminal.IsLoopback(s.Config.Node.Addr)
}

// explicitLoopbackKey returns the key of a setting by which the user has asked for loopback, empty for none.
func (f *addressFinder) explicitLoopbackKey() string {
	s, c := f.settings, f.settings.Config
	for _, set := range [][2]string{{"gossip.addr", c.Gossip.Addr}, {"node.addr", c.Node.Addr}, {"advertise", net.JoinHostPort(c.Advertise, "0")}} {
		if s.Origin(set[0]).Layer != configs.FromDefault && terminal.IsLoopback(set[1]) {
			return set[0]
		}
	}
	return ""
}

// AdvertisedGossip is where other nodes are to send gossip, as cluster.Params takes it.
func (s *Settings) AdvertisedGossip() string {
	c := s.Config
	if c.Gossip.AdvertisePort == 0 {
		return c.Advertise
	}
	host, _, _ := net.SplitHostPort(c.Gossip.Addr) // validated with the settings
	return net.JoinHostPort(cmp.Or(c.Advertise, host), strconv.Itoa(c.Gossip.AdvertisePort))
}
