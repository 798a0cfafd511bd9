package modules_test

import (
	"context"
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/kernel"
)

// listenAt opens a port for a test and returns its address.
func listenAt(t *testing.T, addr string) *net.TCPAddr {
	t.Helper()
	ln, err := net.Listen("tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	return ln.Addr().(*net.TCPAddr)
}

// TestOwnPorts checks that an own port is recognized in every spelling, both before and during a dial, and that the same port number
// on another address is accepted.
func TestOwnPorts(t *testing.T) {
	t.Parallel()
	one, all := listenAt(t, "127.0.0.1:0"), listenAt(t, ":0")
	var p kernel.Ports
	p.Set("admin", one)
	p.Set("http", all)
	require.Equal(t, map[string]string{"admin": one.String(), "http": all.String()}, p.All())
	here := []string{"127.0.0.1", "localhost", "LOCALHOST", "::ffff:127.0.0.1", "0.0.0.0", "::", ""}
	addrs, err := net.InterfaceAddrs()
	require.NoError(t, err)
	for _, a := range addrs {
		ip, _, err := net.ParseCIDR(a.String())
		require.NoError(t, err)
		here = append(here, ip.String())
	}
	for what, c := range map[string]struct {
		port       int
		own, other []string
	}{
		"admin": {one.Port, here[:7], []string{"127.0.0.2", "::1", "192.0.2.1"}},
		"http":  {all.Port, append(here, "127.0.0.2"), []string{"192.0.2.1", "2001:db8::1"}},
	} {
		for _, host := range c.own {
			at := net.JoinHostPort(host, strconv.Itoa(c.port))
			own := new(kernel.OwnPortError)
			require.ErrorAs(t, p.Check(t.Context(), at), &own, at)
			require.Equal(t, kernel.OwnPortError{Address: at, Port: what}, *own)
		}
		for _, host := range c.other {
			require.NoError(t, p.Check(t.Context(), net.JoinHostPort(host, strconv.Itoa(c.port))), host)
		}
		for _, host := range []string{"127.0.0.1", "localhost"} { // as names resolve when they are dialled
			_, err := (&net.Dialer{Control: p.Control}).DialContext(t.Context(), "tcp", net.JoinHostPort(host, strconv.Itoa(c.port)))
			require.ErrorContains(t, err, "is the "+what+" port of this holon node itself")
		}
	}
	free := listenAt(t, "127.0.0.1:0")
	require.NoError(t, p.Check(t.Context(), free.String()))
	c, err := (&net.Dialer{Control: p.Control}).DialContext(t.Context(), "tcp", free.String())
	require.NoError(t, err)
	require.NoError(t, c.Close())

	for _, at := range []string{"", "nonsense", "127.0.0.1:x", "127.0.0.1:0"} {
		require.NoError(t, p.Check(t.Context(), at), "what is no address is for others to say")
	}
	var none *kernel.Ports
	require.NoError(t, none.Check(context.Background(), one.String()))
	require.Empty(t, none.All())
}
