package proxy_test

import (
	"errors"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"holon/modules/gateway/internal/routes"
	"holon/transport/web"
)

// TestHandlerThatHeedsItsTimeout uses handlers that react when their context ends. The client must get the gateway's 504 in both
// placements, and a response that was partly sent must not appear complete.
func TestHandlerThatHeedsItsTimeout(t *testing.T) {
	t.Parallel()
	app := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/shop/half":
			_, _ = flushed{w}.Write([]byte("half"))
		case "/shop/unsent":
			w.WriteHeader(http.StatusCreated)
			_, _ = io.WriteString(w, "half")
		}
		<-r.Context().Done()
		if r.URL.Path == "/shop/problem" {
			web.WriteProblem(w, r, r.Context().Err())
		}
	})
	for _, start := range bothModes {
		f := start(t, app, func(r *routes.Route) { r.Timeout = 20 * time.Millisecond })
		transport := &http.Transport{DisableKeepAlives: true}
		get := func(path string) (response, error) {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+f.addr+path, nil)
			if err != nil {
				return response{}, err
			}
			resp, err := transport.RoundTrip(r)
			if err != nil {
				return response{}, err
			}
			defer func() { _ = resp.Body.Close() }()
			body, err := io.ReadAll(resp.Body)
			return response{code: resp.StatusCode, body: string(body)}, err
		}
		var clients sync.WaitGroup
		for range 20 {
			clients.Go(func() {
				for range 3 {
					for _, path := range []string{"/shop/problem", "/shop/nothing", "/shop/unsent"} {
						if a, err := get(path); a.code != http.StatusGatewayTimeout || a.problem() != "upstream_timeout" {
							t.Errorf("%s: %d %s, %v", path, a.code, a.body, err)
						}
					}
					// On a busy machine the time may end before the handler begins.
					if a, err := get("/shop/half"); a.code != http.StatusGatewayTimeout && !errors.Is(err, io.ErrUnexpectedEOF) {
						t.Errorf("half a response: %d %s, %v", a.code, a.body, err)
					}
				}
			})
		}
		clients.Wait()
	}
}
