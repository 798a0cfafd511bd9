package systemtest

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/transport/contract"
	"holon/transport/web"
)

// TestMaxRequestsOfAHandler opens one request after another, until the node refuses one or runs more than the default limit.
func TestMaxRequestsOfAHandler(t *testing.T) {
	t.Parallel()
	const offered = 4200
	for name, c := range map[string]struct {
		declared modules.HTTP
		want     int
	}{
		"default":             {modules.HTTP{}, 4096},
		"AsSent":              {modules.HTTP{AsSent: true}, offered},
		"raised":              {modules.HTTP{MaxRequests: 4100}, 4100},
		"AsSent with a limit": {modules.HTTP{AsSent: true, MaxRequests: 3}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			isAccepted, release := make(chan bool, offered), make(chan struct{})
			c.declared.Prefix, c.declared.Access, c.declared.Streams = "/", web.Public, true
			c.declared.Handler = func() http.Handler {
				return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					w.WriteHeader(http.StatusOK)
					isAccepted <- true
					<-release
				})
			}
			settings := embeddedSettings(t, t.TempDir())
			settings["gateway.shed"] = "none" // on a busy machine, shedding would end the test early
			node := startEmbedded(t, settings, modules.New(contract.Contract{Module: "app", Major: 1}, modules.Handler(c.declared)))
			var requests sync.WaitGroup
			defer requests.Wait()
			defer close(release)
			running := 0
			for ; running < offered; running++ {
				requests.Go(func() {
					node.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/events", nil))
					isAccepted <- false
				})
				if !<-isAccepted {
					break
				}
			}
			require.Equal(t, c.want, running)
		})
	}
}
