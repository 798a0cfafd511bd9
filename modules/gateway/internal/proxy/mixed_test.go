package proxy_test

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/testkit/testenv"
)

// TestResponsesAreNotMixedUp requests responses of all kinds over reused connections, and abandons some of them. Each client must get
// its own response.
func TestResponsesAreNotMixedUp(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	kinds := map[string]http.HandlerFunc{
		"length": func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Header.Get("X-Id")) },
		"long": func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, strings.Repeat(r.Header.Get("X-Id"), 20_000))
		},
		"chunks": func(w http.ResponseWriter, r *http.Request) {
			for _, c := range r.Header.Get("X-Id") {
				_, _ = fmt.Fprint(w, string(c))
				_ = http.NewResponseController(w).Flush()
			}
		},
		"trailer": func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, r.Header.Get("X-Id"))
			w.Header().Set(http.TrailerPrefix+"X-Sum", "1")
		},
		"early": func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusEarlyHints)
			_, _ = io.Copy(io.Discard, r.Body)
			_, _ = io.WriteString(w, r.Header.Get("X-Id"))
		},
		"empty":     func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) },
		"unchanged": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotModified) },
		"last": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Connection", "close")
			_, _ = io.WriteString(w, r.Header.Get("X-Id"))
		},
		"broken": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "1000")
			_, _ = io.WriteString(w, r.Header.Get("X-Id"))
		},
		"old": func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body) // closing with unread data would reset the connection and discard the response
			if c, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_, _ = io.WriteString(c, "HTTP/1.0 200 OK\r\nX-Id: "+r.Header.Get("X-Id")+"\r\n\r\n"+r.Header.Get("X-Id"))
				_ = c.Close()
			}
		},
	}
	var names []string
	for name := range kinds {
		names = append(names, name)
	}
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Id", r.Header.Get("X-Id"))
		kinds[strings.TrimPrefix(r.URL.Path, "/s/")](w, r)
	}))
	t.Cleanup(up.Close)
	f := newFront(t, with(to("s", "/s/{rest...}", &upstream{Server: up}), func(r *routes.Route) { r.Retry.Off = true }))
	var clients sync.WaitGroup
	for client := range 16 {
		transport := new(http.Transport) // in a shared one, a client that cancels can fail another: see TestCancelOfAnotherClient
		t.Cleanup(transport.CloseIdleConnections)
		clients.Go(func() {
			for n := range 100 {
				id, kind := fmt.Sprintf("<%d.%d>", client, n), names[rand.IntN(len(names))]
				method := []string{"GET", "HEAD", "POST"}[rand.IntN(3)]
				ctx, cancel := context.WithCancel(t.Context())
				r, err := http.NewRequestWithContext(ctx, method, "http://"+f.addr+"/s/"+kind, nil)
				if err == nil && method == "POST" {
					r, err = http.NewRequestWithContext(ctx, method, "http://"+f.addr+"/s/"+kind, strings.NewReader(strings.Repeat("x", rand.IntN(16<<10))))
				}
				if err != nil {
					t.Error(err)
				}
				r.Header.Set("X-Id", id)
				if rand.IntN(10) == 0 {
					go cancel()
				}
				resp, err := transport.RoundTrip(r)
				if err != nil {
					if ctx.Err() == nil && kind != "broken" {
						t.Errorf("%s %s: %v", method, kind, err)
					}
					cancel()
					continue
				}
				if got := resp.Header.Get("X-Id"); got != id {
					t.Errorf("%s %s: %d, %s got %s", method, kind, resp.StatusCode, id, got)
				}
				if rand.IntN(10) > 0 {
					body, err := io.ReadAll(resp.Body)
					if err == nil && strings.ReplaceAll(string(body), id, "") != "" || err != nil && ctx.Err() == nil && kind != "broken" {
						t.Errorf("%s %s: %s got %.100q: %v", method, kind, id, body, err)
					}
				}
				_ = resp.Body.Close()
				cancel()
			}
		})
	}
	clients.Wait()
	require.Eventually(t, func() bool { return f.router.Services()[0].Instances[0].InFlight == 0 }, 5e9, 1e6)
}

// TestCancelOfAnotherClient checks that a client is not blamed for another client's cancellation. net/http's transport reuses a
// connection just before it delivers a response without a body. If the first request is canceled in between, the second fails with the
// first one's error.
func TestCancelOfAnotherClient(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/s/second" {
			cancel()
			<-r.Context().Done()
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	t.Cleanup(up.Close)
	f := newFront(t, with(to("s", "/s/{rest...}", &upstream{Server: up}), func(r *routes.Route) { r.Streams = true }))
	second := make(chan *httptest.ResponseRecorder, 1)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{PutIdleConn: func(error) {
		w := httptest.NewRecorder()
		f.api.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/s/second", nil))
		second <- w
	}})
	f.api.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/s/first", nil))
	w := <-second
	require.Equal(t, http.StatusBadGateway, w.Code, w.Body.String())
	require.Contains(t, w.Body.String(), "may have taken effect")
}
