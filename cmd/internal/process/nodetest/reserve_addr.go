package nodetest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// ReserveAddr returns a loopback address that no other test takes until this test ends. Use it for a server that must keep its address
// over a restart, or whose address is needed before it starts. Port 0 does not work for this: once the server closes such a port, the
// system may give it to another socket.
func ReserveAddr(t testing.TB) string {
	t.Helper()
	// Tests take ports from this range, which is below the system's ephemeral ports. A test reserves port p by listening on port
	// p+count. That listener acts as a lock, even between test processes.
	const first, count = 10000, 5000
	listen := func(port int) (net.Listener, error) {
		return new(net.ListenConfig).Listen(t.Context(), "tcp", fmt.Sprint("127.0.0.1:", port))
	}
	for range 100 {
		port := first + rand.IntN(count)
		lock, err := listen(port + count)
		if err != nil {
			continue
		}
		t.Cleanup(func() { require.NoError(t, lock.Close()) })
		if probe, err := listen(port); err == nil {
			require.NoError(t, probe.Close())
			return probe.Addr().String()
		}
	}
	require.FailNow(t, "no free port")
	return ""
}
