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
	PortStride  = 10
	portTries   = 100
	nearbyPorts = 3
)

// Stepping tries the address of a setting. A port that was asked for and is taken is an error that names the flag; one that
// was not steps to the next free, and never to one on which this node is to find others.
func Stepping(s *settings.Settings, log *slog.Logger, key, addr string, try func(addr string) (taken bool, err error)) error {
	from := s.Origin(key)
	asked := from.Layer != configs.FromDefault && from != s.Origin("listen") // which names no port
	if key == "gossip.addr" && s.Config.Gossip.AdvertisePort != 0 || key == "node.addr" && s.Config.Node.AdvertisePort != 0 {
		asked = true // NAT forwards to this port and no other
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("listen for %s: %w", key, err)
	}
	number, err := strconv.Atoi(port)
	if err != nil {
		return fmt.Errorf("listen for %s: port %q is not a number", key, port)
	}
	why := "it is in use"
	for step := range portTries {
		at := net.JoinHostPort(host, strconv.Itoa(number+step*PortStride))
		if !asked && !listsItself(s) && joins(s.Config.Join, host, strconv.Itoa(number+step*PortStride)) {
			why = "it is that of a node to join"
			continue
		}
		switch taken, err := try(at); {
		case err == nil && step > 0:
			log.Log(context.Background(), steppedLevel(key), "port in use, took the next free one", "why", why, "setting", key, "wanted", addr, "took", at, "hint", "name one with "+flagOf(key))
			return nil
		case err == nil || !taken:
			return err
		case asked:
			return &exit.Error{Code: exit.Failed, Text: fmt.Sprintf("%s is in use (%s from %s)", at, key, s.Origin(key)),
				Next: fmt.Sprintf("stop what uses it, or give another address with %s", flagOf(key))}
		}
	}
	return fmt.Errorf("no free port for %s: tried %d from %s on", key, portTries, addr)
}

// joins reports whether one of the seeds is at this port of this machine.
func joins(seeds []string, host, port string) bool {
	return slices.ContainsFunc(seeds, func(seed string) bool {
		h, p, _ := net.SplitHostPort(cluster.SeedAddr(seed)) // validated with the settings
		ip, _ := netip.ParseAddr(h)
		return p == port && (h == host || strings.EqualFold(h, "localhost") || advertise.IsLocal(ip))
	})
}

// listsItself reports whether a seed is this node's own gossip address, as when all nodes have the same list. The usual loopback address
// does not count: all nodes of a machine have that one, so there the seed is another node.
func listsItself(s *settings.Settings) bool {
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

// Nearby are the ports that follow a seed's, where that seed is this node's own address. It may have been meant for another node of this
// machine, which starts later, finds its port taken and takes one of these.
func Nearby(s *settings.Settings) (addrs []string) {
	if !listsItself(s) || s.Config.Gossip.AdvertisePort != 0 {
		return nil
	}
	bind := netip.MustParseAddrPort(s.Config.Gossip.Addr) // listsItself has parsed it
	host := bind.Addr().String()
	if bind.Addr().IsUnspecified() {
		host = "127.0.0.1"
	}
	for step := 1; step <= nearbyPorts; step++ {
		addrs = append(addrs, net.JoinHostPort(host, strconv.Itoa(int(bind.Port())+step*PortStride)))
	}
	return addrs
}

// steppedLevel is how much it matters that a port is another than usual: nodes of one machine find each other's, clients
// do not find the API.
func steppedLevel(key string) slog.Level {
	if key == "http.addr" {
		return slog.LevelWarn
	}
	return slog.LevelInfo
}

// flagOf is how a setting is spelled on the command line.
func flagOf(key string) string { return "--" + strings.ReplaceAll(key, ".", "-") }
