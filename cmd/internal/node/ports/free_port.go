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
	"holon/configs/runtime/loader"
)

// If a default port is in use, the node adds PortStride to its number and tries again, up to maxPortTries times in all. The step is
// large enough that a node's ports stay next to each other. A search for peers on this machine covers the first nearbyPortCount
// alternatives.
const (
	PortStride      = 10
	maxPortTries    = 100
	nearbyPortCount = 3
)

// BindToFreePort finds a free port for the setting named key, whose value is addr. It passes each candidate address to the callback.
//
// If the operator chose the port and it is in use, BindToFreePort fails with an error that names the flag. If it is a default port, BindToFreePort
// continues with higher ports. It skips local ports that --join lists, because other nodes will need them.
func BindToFreePort(s *settings.Settings, log *slog.Logger, key, addr string, try func(addr string) (taken bool, err error)) error {
	from := s.Origin(key)
	explicit := from.Layer != loader.FromDefault && from != s.Origin("listen") // the setting listen gives only the host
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
			log.Log(context.Background(), fallbackPortLogLevel(key), "port in use, took the next free one", "why", why, "setting", key, "wanted", addr, "took", at, "hint", "name one with "+flagName(key))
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

// isSeedPort reports whether the addresses from --join (seeds) include the given port on this machine.
func isSeedPort(seeds []string, host, port string) bool {
	return slices.ContainsFunc(seeds, func(seed string) bool {
		h, p, _ := net.SplitHostPort(cluster.SeedAddr(seed)) // the settings' validation has checked the seed
		ip, _ := netip.ParseAddr(h)
		return p == port && (h == host || strings.EqualFold(h, "localhost") || advertise.IsLocal(ip))
	})
}

// seedsIncludeSelf reports whether --join lists this node's own gossip address. That is common when all nodes have the same flags.
//
// 127.0.0.1 and ::1 do not count. All nodes of a machine share these addresses, so there they refer to another node.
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

// FallbackLocalPeerAddrs returns further local addresses at which to search for peers, if --join lists this node's own address.
//
// That address may have been meant for a second node on this machine. If the second node starts later, it finds its port in use and
// takes one of the returned addresses.
func FallbackLocalPeerAddrs(s *settings.Settings) (addrs []string) {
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

// fallbackPortLogLevel returns the level at which to log that a default port was in use and another was taken. Only the public port gets
// a warning, because API clients still use the default port. Nodes on one machine find each other's ports automatically.
func fallbackPortLogLevel(key string) slog.Level {
	if key == "http.addr" {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// flagName returns the command-line flag for a setting, such as --http-addr for http.addr.
func flagName(key string) string { return "--" + strings.ReplaceAll(key, ".", "-") }
