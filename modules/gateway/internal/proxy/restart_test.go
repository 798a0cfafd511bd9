package proxy_test

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/adapter"
)

// TestRequestsWaitWhileAHandlerRestarts checks that waiting requests find the restarted handler, although the gateway is not notified.
func TestRequestsWaitWhileAHandlerRestarts(t *testing.T) {
	t.Parallel()
	elsewhere := func(last bool) func(*testing.T, *shop) (*front, *adapter.Adapter) {
		return func(t *testing.T, s *shop) (*front, *adapter.Adapter) {
			n, f := startShopNode(t, "other", s), newFrontFor(t, nil, []routes.Route{shopRoute()})
			n.at.LastResort = last
			f.router.SetModuleInstances("shop", []routes.Target{n.at})
			return f, n.Adapter
		}
	}
	for name, start := range map[string]func(*testing.T, *shop) (*front, *adapter.Adapter){
		"beside the gateway": func(t *testing.T, s *shop) (*front, *adapter.Adapter) {
			a := adapter.New(adapter.Params{Log: slog.New(slog.DiscardHandler)})
			require.NoError(t, a.Register("shop", s, ""))
			return newFrontFor(t, a, []routes.Route{shopRoute()}), a
		},
		"on another node":     elsewhere(false),
		"known to be stopped": elsewhere(true),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop()
			f, a := start(t, s)
			bodies := []string{"short", strings.Repeat("too long to keep", 10_000)}
			const restarts = 3
			for range restarts {
				require.NoError(t, a.Unregister(t.Context(), "shop"))
				answers := make(chan response, len(bodies))
				for _, body := range bodies {
					go func() { answers <- f.request("POST", "/shop/echo", body) }()
				}
				<-time.After(100 * time.Millisecond) // the test is about this gap
				require.NoError(t, a.Register("shop", s, ""))
				a.Serve("shop")
				var echoed []string
				for range bodies {
					got := <-answers
					require.Equal(t, http.StatusOK, got.code, got.problem())
					echoed = append(echoed, got.body)
				}
				require.ElementsMatch(t, bodies, echoed)
			}
			require.Equal(t, restarts*len(bodies), s.count("/shop/echo"), "a request was begun twice")
		})
	}
}
