package proxy_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/adapter"
)

// TestFullHandlerModule fills a handler up to its default limit. The refusal must name that limit, and another node must get the request.
func TestFullHandlerModule(t *testing.T) {
	t.Parallel()
	route := shopRoute(func(r *routes.Route) { r.Timeout = time.Second }) // a request waits for another node for half of this time
	for _, place := range []string{"beside the gateway", "on another node"} {
		t.Run(place, func(t *testing.T) {
			t.Parallel()
			var started, running sync.WaitGroup
			release := make(chan struct{})
			defer running.Wait()
			defer close(release)
			full := startShopNode(t, "full", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				started.Done()
				<-release
			}))
			for range 4096 {
				started.Add(1)
				running.Go(func() { full.ServeLocal(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil), "shop") })
			}
			started.Wait()
			local, others := adapter.New(adapter.Params{Log: slog.New(slog.DiscardHandler)}), []routes.Target{full.at}
			if place == "beside the gateway" {
				local, others = full.Adapter, nil
			}
			f := newFrontFor(t, local, []routes.Route{route})
			f.router.SetModuleInstances("shop", others)

			refused := f.request("GET", "/shop/empty", "")
			require.Equal(t, http.StatusServiceUnavailable, refused.code)
			require.Contains(t, refused.body, "service shop is not available: module shop already runs its maximum of 4096 requests")
			require.Contains(t, refused.body, "MaxRequests")

			f.handlers = []routes.Route{shopRoute()}
			f.load()
			f.router.SetModuleInstances("shop", append(others, startShopNode(t, "free", newShop()).at))
			for range 10 {
				require.Equal(t, "hello", f.request("POST", "/shop/echo", "hello").body)
			}
		})
	}
}
