package nodetest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// ReserveAddr returns a loopback address that stays free until the test ends. Use it for a server that must keep its address over a
// restart, or whose address is needed before it starts. A port that the system has chosen is not safe for this: as soon as it is
// closed, the system may give it to another listener or connection.
func ReserveAddr(t testing.TB) string {
	t.Helper()
	// All these ports are below the range that the system chooses from. A listener on port+count locks port against other tests, in
	// this process and in others.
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
