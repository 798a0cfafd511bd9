package proxy_test

import (
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/testkit/testenv"
)

// TestCheckedUpstreams checks that an upstream gets no requests while it fails its health check and another passes, and gets them
// again after it recovers.
func TestCheckedUpstreams(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var broken atomic.Bool
	var served atomic.Int32
	broken.Store(true)
	sick := newUpstream(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/health":
			served.Add(1)
		case broken.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	healthy := newUpstream(t, echo)
	checked := with(to("s", "/s", sick, healthy), func(r *routes.Route) {
		for i := range r.Upstreams {
			r.Upstreams[i].Check = routes.Check{HTTP: "/health", Every: 2 * time.Second, Rise: 1, Fall: 1}
		}
	})
	f := newFront(t, checked)
	last := func(want bool) {
		require.Eventually(t, func() bool { return f.instanceAt(sick).Last == want }, time.Minute, 10*time.Millisecond)
	}
	last(true)
	served.Store(0)
	f.load(with(checked, func(r *routes.Route) { r.Timeout = time.Minute }))
	for range 10 {
		require.Equal(t, 200, f.request("GET", "/s", "").code)
	}
	require.Zero(t, served.Load())
	healthy.Close()
	require.Equal(t, 200, f.request("GET", "/s", "").code, "one that fails its check is better than nobody")
	broken.Store(false)
	last(false)
	broken.Store(true)
	last(true)
	f.load(to("s", "/s", sick))
	require.False(t, f.instanceAt(sick).Last, "nobody checks it any more")
}
