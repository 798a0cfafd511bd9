package proxy_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/modules/registry"
	"holon/transport/runtime/testkit/testenv"
)

// silentUpstream returns an address that does not respond to connection attempts, like a machine that is gone. It fills a socket's
// accept queue. After wake, the address accepts connections.
func silentUpstream(t *testing.T) (u *upstream, wake func()) {
	t.Helper()
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	require.NoError(t, err)
	socket := os.NewFile(uintptr(fd), "silent upstream")
	t.Cleanup(func() { _ = socket.Close() })
	require.NoError(t, syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	require.NoError(t, syscall.Listen(fd, 0))
	at, err := syscall.Getsockname(fd)
	require.NoError(t, err)
	address := "127.0.0.1:" + strconv.Itoa(at.(*syscall.SockaddrInet4).Port)
	for full := false; !full; {
		c, err := net.DialTimeout("tcp", address, 200*time.Millisecond)
		if full = err != nil; !full {
			t.Cleanup(func() { _ = c.Close() })
		}
	}
	return &upstream{Server: &httptest.Server{URL: "http://" + address}}, func() {
		require.NoError(t, syscall.Listen(fd, syscall.SOMAXCONN))
		ln, err := net.FileListener(socket)
		require.NoError(t, err)
		s := &httptest.Server{Listener: ln, Config: &http.Server{ReadHeaderTimeout: time.Minute}}
		s.Start()
		t.Cleanup(s.Close)
	}
}

// instanceAt returns the gateway's state of an instance of its first route.
func (f *front) instanceAt(u *upstream) gatewaystatus.Instance {
	for _, i := range f.router.Services()[0].Instances {
		if i.Address == u.URL {
			return i
		}
	}
	return gatewaystatus.Instance{}
}

// TestSilentInstancesDelayNoRequest checks that background probes detect both the loss and the return of an instance.
func TestSilentInstancesDelayNoRequest(t *testing.T) {
	t.Parallel()
	one, wake := silentUpstream(t)
	two, _ := silentUpstream(t)
	three, _ := silentUpstream(t)
	good := newUpstream(t, echo)
	f := newFront(t, toService("shop", "/shop", "shop"))
	f.router.ApplyRegistryChanges([]registry.Change{leased("shop", "1", "1.0.0", one), leased("shop", "2", "1.0.0", two),
		leased("shop", "3", "1.0.0", three), leased("shop", "4", "1.0.0", good)})
	require.Eventually(t, func() bool { return !f.instanceAt(good).Away }, time.Minute, time.Millisecond)
	began := time.Now()
	for range 100 {
		require.Equal(t, 200, f.request("POST", "/shop", "x").code)
	}
	require.Less(t, time.Since(began), 20*time.Second, "one in two waited for a second")
	require.Equal(t, 100, good.count())
	for _, gone := range []*upstream{one, two, three} {
		require.True(t, f.instanceAt(gone).Away)
		require.Zero(t, f.instanceAt(gone).Failures, "no request has tried it")
	}
	wake()
	require.Eventually(t, func() bool { return !f.instanceAt(one).Away }, time.Minute, time.Millisecond)
}

// TestInstanceThatFallsSilent checks that the first request to a silent instance fails over quickly.
func TestInstanceThatFallsSilent(t *testing.T) {
	t.Parallel()
	gone, _ := silentUpstream(t)
	good := newUpstream(t, echo)
	f := newFront(t)
	f.router.Load(f.table(to("s", "/s", gone, good))) // unlike f.load, this does not wait for the probes
	for range 10 {
		require.Equal(t, 200, f.request("POST", "/s", "x").code)
	}
	require.Equal(t, 10, good.count())
}

// TestAllInstancesSilent checks that the client gets an error quickly even if all instances are silent.
func TestAllInstancesSilent(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var all []*upstream
	for range 8 {
		u, _ := silentUpstream(t)
		all = append(all, u)
	}
	f := newFront(t)
	f.router.Load(f.table(to("s", "/s", all...))) // unlike f.load, this does not wait for the probes
	got := f.request("GET", "/s", "")
	require.Equal(t, "service_unavailable", got.problem())
	require.Contains(t, got.body, "connection attempt timed out")
}

// TestForbiddenAddressesAreNotTried checks that an address which Control refuses is not probed.
func TestForbiddenAddressesAreNotTried(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	u := &upstream{Server: &httptest.Server{URL: "http://" + ln.Addr().String()}}
	f := newFrontWith(t, func(p *proxy.Params) {
		p.Control = func(_, address string, _ syscall.RawConn) error {
			if strings.HasSuffix(u.URL, address) {
				return syscall.EPERM
			}
			return nil
		}
	}, to("s", "/s", u, newUpstream(t, echo)))
	for range 10 {
		require.Equal(t, 200, f.request("GET", "/s", "").code)
	}
	require.Eventually(t, func() bool { return f.instanceAt(u).Away }, time.Minute, time.Millisecond)
	require.NoError(t, ln.(*net.TCPListener).SetDeadline(time.Now()))
	_, err = ln.Accept()
	require.Error(t, err, "somebody has connected")
}
