package trust

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestSameUser checks both ends of real connections, over IPv4, IPv6, and IPv4 mapped into IPv6.
func TestSameUser(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ network, listen, dial string }{
		{"tcp4", "127.0.0.1:0", "127.0.0.1"}, {"tcp6", "[::1]:0", "::1"}, {"tcp", "[::]:0", "127.0.0.1"},
	} {
		t.Run(c.network+" "+c.dial, func(t *testing.T) {
			t.Parallel()
			ln, err := net.Listen(c.network, c.listen)
			if err != nil {
				t.Skipf("this machine has no %s: %v", c.network, err)
			}
			_, port, err := net.SplitHostPort(ln.Addr().String())
			require.NoError(t, err)
			dialed, err := net.Dial("tcp", net.JoinHostPort(c.dial, port))
			require.NoError(t, err)
			accepted, err := ln.Accept()
			require.NoError(t, err)
			defer accepted.Close()
			require.NoError(t, checkListenerUser(dialed.RemoteAddr()))
			require.NoError(t, checkDialerUser(accepted))

			require.NoError(t, dialed.Close()) // from now on the kernel shows root as its owner
			require.ErrorContains(t, checkDialerUser(accepted), "cannot be seen")
			require.NoError(t, ln.Close())
			require.ErrorContains(t, checkListenerUser(dialed.RemoteAddr()), "cannot be seen")
		})
	}
}

// BenchmarkSameUser checks both ends of a connection on a machine that has just closed 10,000 others.
func BenchmarkSameUser(b *testing.B) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	defer ln.Close()
	connect := func(look bool) {
		dialed, err := net.Dial("tcp", ln.Addr().String())
		require.NoError(b, err)
		defer dialed.Close()
		accepted, err := ln.Accept()
		require.NoError(b, err)
		defer accepted.Close()
		if look {
			require.NoError(b, checkListenerUser(dialed.RemoteAddr()))
			require.NoError(b, checkDialerUser(accepted))
		}
	}
	for range 10_000 {
		connect(false)
	}
	for b.Loop() {
		connect(true)
	}
}
