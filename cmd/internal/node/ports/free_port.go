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

// If a default port is in use, the node tries up to maxPortTries ports, PortStride apart. The stride keeps the ports of one node next
// to each other. nearbyPortCount is the number of such ports that NearbySeeds returns.
const (
	PortStride      = 10
	maxPortTries    = 100
	nearbyPortCount = 3
)

// TryPorts calls try with addr, the value of the setting key, and with further ports if the port is in use.
//
// If the operator chose the port, no other one is tried, and the error names the flag. A default port is replaced by the next free
// one. TryPorts then skips the ports of seeds on this machine, because other nodes will need them.
func TryPorts(s *settings.Settings, log *slog.Logger, key, addr string, try func(addr string) (taken bool, err error)) error {
	from := s.Origin(key)
	explicit := from.Layer != configs.FromDefault && from != s.Origin("listen") // the setting listen gives only the host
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

// isSeedPort reports whether one of the seeds is this port on this machine.
func isSeedPort(seeds []string, host, port string) bool {
	return slices.ContainsFunc(seeds, func(seed string) bool {
		h, p, _ := net.SplitHostPort(cluster.SeedAddr(seed)) // the settings' validation has checked the seed
		ip, _ := netip.ParseAddr(h)
		return p == port && (h == host || strings.EqualFold(h, "localhost") || advertise.IsLocal(ip))
	})
}

// seedsIncludeSelf reports whether a seed is this node's own gossip address, as when all nodes have the same list of seeds. The
// addresses 127.0.0.1 and ::1 do not count. All nodes of a machine share them, so such a seed means another node.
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

// NearbySeeds returns additional gossip addresses to try, if one of the seeds is this node's own address.
//
// That seed may have been meant for another node on this machine. If that node starts later, it finds the port in use and takes one of
// the returned ports.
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

// portChangeLogLevel returns the log level for the message that a port differs from its default. Only the public port needs a warning:
// the nodes of one machine find each other's ports, but clients do not find the API.
func portChangeLogLevel(key string) slog.Level {
	if key == "http.addr" {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// flagName returns the command-line flag for a setting, such as --http-addr for http.addr.
func flagName(key string) string { return "--" + strings.ReplaceAll(key, ".", "-") }
