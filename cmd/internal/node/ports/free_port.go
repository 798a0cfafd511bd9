package ports

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"holon/cluster"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/settings/advertise"
	"holon/cmd/internal/terminal/exit"
	"holon/configs"
)

// Ports that nobody asked for step aside in strides, so that the ports of one node keep together.
const (
	PortStride      = 10
	maxPortTries    = 100
	nearbyPortCount = 3
)

// TryPorts tries the address of a setting. A port that was asked for and is taken is an error that names the flag; one that
// was not steps to the next free, and never to one on which this node is to find others.
func TryPorts(s *settings.Settings, log *slog.Logger, key, addr string, try func(addr string) (taken bool, err error)) error {
	from := s.Origin(key)
	explicit := from.Layer != configs.FromDefault && from != s.Origin("listen") // which names no port
	if key == "gossip.addr" && s.Config.Gossip.AdvertisePort != 0 || key == "node.addr" && s.Config.Node.AdvertisePort != 0 {
		explicit = true // NAT forwards to this port and no other
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("invalid address in %s: %w", key, err)
	}
	number, err := strconv.Atoi(port)
	if err != nil {
		return fmt.Errorf("invalid address in %s: port %q is not a number", key, port)
	}
	why := "it is in use"
	for step := range maxPortTries {
		at := net.JoinHostPort(host, strconv.Itoa(number+step*PortStride))
		if !explicit && !seedsIncludeSelf(s) && isSeedPort(s.Config.Join, host, strconv.Itoa(number+step*PortStride)) {
			why = "a seed in --join has that port"
			continue
		}
		switch taken, err := try(at); {
		case err == nil && step > 0:
			log.Log(context.Background(), portChangeLogLevel(key), "port in use, took the next free one", "why", why, "setting", key, "wanted", addr, "took", at, "hint", "name one with "+flagName(key))
			return nil
		case err == nil || !taken:
			return err
		case explicit:
			return &exit.Error{Code: exit.Failed, Text: fmt.Sprintf("%s is in use (%s from %s)", at, key, s.Origin(key)),
				Next: fmt.Sprintf("stop what uses it, or give another address with %s", flagName(key))}
		}
	}
	return exit.Errorf("give a free address with "+flagName(key), "no free port for %s: tried %d ports, beginning at %s", key, maxPortTries, addr)
}

// isSeedPort reports whether one of the seeds is at this port of this machine.
func isSeedPort(seeds []string, host, port string) bool {
	return slices.ContainsFunc(seeds, func(seed string) bool {
		h, p, _ := net.SplitHostPort(cluster.SeedAddr(seed)) // validated with the settings
		ip, _ := netip.ParseAddr(h)
		return p == port && (h == host || strings.EqualFold(h, "localhost") || advertise.IsLocal(ip))
	})
}

// seedsIncludeSelf reports whether a seed is this node's own gossip address, as when all nodes have the same list. The usual loopback address
// does not count: all nodes of a machine have that one, so there the seed is another node.
func seedsIncludeSelf(s *settings.Settings) bool {
	bind, err := netip.ParseAddrPort(s.Config.Gossip.Addr)
	if err != nil || bind.Addr() == netip.IPv6Loopback() || bind.Addr().String() == "127.0.0.1" {
		return false
	}
	return slices.ContainsFunc(s.Config.Join, func(seed string) bool {
		at, err := netip.ParseAddrPort(cluster.SeedAddr(seed))
		return err == nil && at.Port() == bind.Port() &&
			(at.Addr() == bind.Addr() || bind.Addr().IsUnspecified() && !at.Addr().IsLoopback() && advertise.IsLocal(at.Addr()))
	})
}

// NearbySeeds are the ports that follow a seed's, where that seed is this node's own address. It may have been meant for another node of this
// machine, which starts later, finds its port taken and takes one of these.
func NearbySeeds(s *settings.Settings) (addrs []string) {
	if !seedsIncludeSelf(s) || s.Config.Gossip.AdvertisePort != 0 {
		return nil
	}
	bind := netip.MustParseAddrPort(s.Config.Gossip.Addr) // seedsIncludeSelf has parsed it
	host := bind.Addr().String()
	if bind.Addr().IsUnspecified() {
		host = "127.0.0.1"
	}
	for step := 1; step <= nearbyPortCount; step++ {
		addrs = append(addrs, net.JoinHostPort(host, strconv.Itoa(int(bind.Port())+step*PortStride)))
	}
	return addrs
}

// portChangeLogLevel is how much it matters that a port is another than usual: nodes of one machine find each other's, clients
// do not find the API.
func portChangeLogLevel(key string) slog.Level {
	if key == "http.addr" {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// flagName is how a setting is spelled on the command line.
func flagName(key string) string { return "--" + strings.ReplaceAll(key, ".", "-") }
