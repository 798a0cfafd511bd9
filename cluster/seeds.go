package cluster

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"
)

// lookupTimeout limits the DNS lookup of a configured address to join.
const lookupTimeout = 2 * time.Second

// seed is a configured address at which to search for the cluster. Its host is resolved for each join, because the DNS records may
// change.
type seed struct{ host, port string }

func (s seed) String() string { return net.JoinHostPort(s.host, s.port) }

// SeedAddr returns a seed as host:port, adding the default port if the seed has none. It returns a malformed seed unchanged.
func SeedAddr(text string) string {
	s, err := parseSeed(text)
	if err != nil {
		return text // dialing it will report the error
	}
	return s.String()
}

func parseSeeds(list []string) ([]seed, error) {
	seeds := make([]seed, 0, len(list))
	for _, text := range list {
		s, err := parseSeed(text)
		if err != nil {
			return nil, err
		}
		seeds = append(seeds, s)
	}
	return seeds, nil
}

func parseSeed(text string) (seed, error) {
	s := seed{host: strings.Trim(text, "[]"), port: DefaultPort}
	if host, port, err := net.SplitHostPort(text); err == nil {
		s = seed{host: host, port: port}
	}
	n, err := strconv.ParseUint(s.port, 10, 16)
	invalidHost := !isVisibleASCII(s.host) || strings.ContainsAny(s.host, "/@;~[]") || strings.Contains(s.host, ":") && net.ParseIP(s.host) == nil
	if err != nil || n == 0 || s.host == "" || invalidHost {
		return seed{}, fmt.Errorf("seed %q is not a host or host:port", text)
	}
	return s, nil
}
