package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// host is one of the servers of an address.
type host struct {
	// name is the host's name in certificates and in the password file. dialHost is where the driver connects. The two differ if
	// hostaddr is set.
	name, dialHost string
	port           uint16
}

// abstractSocketPrefix marks a socket in Linux's abstract namespace, which libpq writes as @name. The driver treats only a host that
// starts with a slash as a socket.
const abstractSocketPrefix = "/@"

// hosts returns the servers in the order of the address.
func (s connectionSettings) hosts() ([]host, error) {
	names, addresses, ports := strings.Split(s["host"], ","), strings.Split(s["hostaddr"], ","), strings.Split(s["port"], ",")
	if s["hostaddr"] == "" {
		addresses = make([]string, len(names))
	} else if s["host"] == "" {
		names = make([]string, len(addresses))
	}
	if len(addresses) != len(names) {
		return nil, fmt.Errorf("host has %d entries and hostaddr %d: give both the same number", len(names), len(addresses))
	}
	if len(ports) != 1 && len(ports) != len(names) {
		return nil, fmt.Errorf("there are %d ports for %d hosts: give one for all, or one for each", len(ports), len(names))
	}
	hosts := make([]host, len(names))
	for i, name := range names {
		if _, err := netip.ParseAddr(addresses[i]); err != nil && addresses[i] != "" {
			return nil, fmt.Errorf("%s is %q: use an IP address", describeParameter("hostaddr"), addresses[i])
		}
		port, err := strconv.ParseUint(cmp.Or(strings.TrimSpace(ports[i%len(ports)]), "5432"), 10, 16)
		if err != nil || port == 0 {
			return nil, fmt.Errorf("%s is not a number from 1 to 65535", describeParameter("port"))
		}
		if name = cmp.Or(name, addresses[i]); name == "" {
			name = defaultSocketDir()
		}
		h := host{name: name, dialHost: cmp.Or(addresses[i], name), port: uint16(port)}
		if strings.HasPrefix(h.dialHost, "@") {
			h.dialHost = abstractSocketPrefix + h.dialHost[1:]
		}
		if isSocket(h.dialHost) && s["requirepeer"] != "" {
			return nil, errors.New(describeParameter("requirepeer") + " is refused: holon cannot check who owns a socket: leave it out to connect without that check")
		}
		hosts[i] = h
	}
	return hosts, nil
}

// defaultSocketDir returns the folder in which the system's PostgreSQL packages put their socket.
func defaultSocketDir() string {
	const linuxDir = "/var/run/postgresql"
	if _, err := os.Stat(linuxDir); err == nil {
		return linuxDir
	}
	return "/tmp"
}

func isSocket(dialHost string) bool { return strings.HasPrefix(dialHost, "/") }

// isLocalHost reports whether a host is on this machine, as a socket or a loopback address is.
func isLocalHost(dialHost string) bool {
	ip, err := netip.ParseAddr(dialHost)
	return isSocket(dialHost) || dialHost == "localhost" || err == nil && ip.IsLoopback()
}

// dialer returns a dial function that applies the TCP parameters, and the timeout for connecting to one host.
func (s connectionSettings) dialer() (pgconn.DialFunc, time.Duration, error) {
	var errs []error
	number := func(key string) int {
		n, err := s.intValue(key)
		errs = append(errs, err)
		return n
	}
	seconds := func(key string) time.Duration { return time.Duration(number(key)) * time.Second }
	d := &net.Dialer{
		// A connect_timeout of 0 selects the default. libpq would wait without limit, but then the node would never try the next host.
		Timeout:   cmp.Or(seconds("connect_timeout"), defaultConnectTimeout),
		KeepAlive: -1, // only KeepAliveConfig enables keepalives
		KeepAliveConfig: net.KeepAliveConfig{
			Enable: s["keepalives"] == "" || number("keepalives") != 0,
			Idle:   seconds("keepalives_idle"), Interval: seconds("keepalives_interval"), Count: number("keepalives_count"),
		},
	}
	if ms := number("tcp_user_timeout"); ms > 0 {
		d.Control = func(network, _ string, c syscall.RawConn) error {
			if network == "unix" {
				return nil
			}
			return setUserTimeout(c, ms)
		}
	}
	return func(ctx context.Context, network, dialHost string) (net.Conn, error) {
		if strings.HasPrefix(dialHost, abstractSocketPrefix) {
			dialHost = dialHost[1:]
		}
		return d.DialContext(ctx, network, dialHost)
	}, d.Timeout, errors.Join(errs...)
}

// findHost returns the host with this dial address and port, or else the first host.
func findHost(hosts []host, dialHost string, port uint16) host {
	return hosts[max(slices.IndexFunc(hosts, func(h host) bool { return h.dialHost == dialHost && h.port == port }), 0)]
}
