package postgres

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// TestSocketOptions reads the options of a connection back from the kernel.
func TestSocketOptions(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { require.NoError(t, listener.Close()) }()
	optionsOf := func(parameters string, level int, names ...int) (values []int) {
		c, err := Parse("host=127.0.0.1 " + parameters)
		require.NoError(t, err)
		conn, err := c.pgx.DialFunc(t.Context(), "tcp", listener.Addr().String())
		require.NoError(t, err)
		defer func() { require.NoError(t, conn.Close()) }()
		raw, err := conn.(syscall.Conn).SyscallConn()
		require.NoError(t, err)
		require.NoError(t, raw.Control(func(fd uintptr) {
			for _, name := range names {
				value, err := unix.GetsockoptInt(int(fd), level, name)
				require.NoError(t, err)
				values = append(values, value)
			}
		}))
		return values
	}
	require.Equal(t, []int{1}, optionsOf("", unix.SOL_SOCKET, unix.SO_KEEPALIVE))
	require.Equal(t, []int{0}, optionsOf("keepalives=0", unix.SOL_SOCKET, unix.SO_KEEPALIVE))
	require.Equal(t, []int{7, 2, 3, 9000}, optionsOf("keepalives_idle=7 keepalives_interval=2 keepalives_count=3 tcp_user_timeout=9000",
		unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, unix.TCP_KEEPINTVL, unix.TCP_KEEPCNT, unix.TCP_USER_TIMEOUT))
}
