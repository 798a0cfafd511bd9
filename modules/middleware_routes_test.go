package modules_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/web"
)

type httpMiddleware = func(http.Handler) http.Handler

// opaqueWriter hides Flush, Hijack and Unwrap, as many wrappers that count bytes do.
type opaqueWriter struct{ http.ResponseWriter }

// markingMiddleware adds its name to a header and to the context, and wraps the writer.
func markingMiddleware(name string) httpMiddleware {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Add("Through", name)
			next.ServeHTTP(opaqueWriter{w}, r.Clone(context.WithValue(r.Context(), tenantKey{}, name)))
		})
	}
}

type echoOutput struct {
	Body struct {
		Text string `json:"text"`
	}
}

func typedRoutes(own ...httpMiddleware) modules.Module {
	return modules.New(contract.Contract{Module: "typed"},
		modules.RouteMiddleware(own),
		modules.Routes(func(a *web.API) {
			web.Add(a, web.Route{Method: http.MethodPost, Path: "/typed/echo", ID: "echo", Access: web.Public}, func(ctx context.Context, in *echoOutput) (*echoOutput, error) {
				in.Body.Text += " " + ctx.Value(tenantKey{}).(string)
				return in, nil
			})
			web.AddStream(a, web.Route{Method: http.MethodGet, Path: "/typed/stream", ID: "stream", Access: web.Public}, "text/plain",
				func(context.Context, *struct{}) (func(*web.Stream), error) {
					return func(s *web.Stream) {
						if _, err := io.WriteString(s, "first\n"); err == nil {
							_ = s.Wait(nil, time.Hour)
						}
					}, nil
				})
		}))
}

func plainRoutes() modules.Module {
	mux := http.NewServeMux()
	mux.HandleFunc("POST /plain/echo", func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			http.Error(w, err.Error(), http.StatusRequestEntityTooLarge)
			return
		}
		_, _ = io.WriteString(w, r.Context().Value(tenantKey{}).(string))
	})
	mux.HandleFunc("GET /plain/stream", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "first\n")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	mux.HandleFunc("GET /plain/socket", func(w http.ResponseWriter, _ *http.Request) {
		c, rw, err := w.(http.Hijacker).Hijack()
		if err != nil {
			panic(err)
		}
		defer c.Close()
		_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		line, _ := rw.ReadString('\n')
		_, _ = io.WriteString(c, "echo "+line)
	})
	return modules.New(contract.Contract{Module: "plain", Major: 1}, modules.Handler(modules.HTTP{
		Prefix: "/plain/", Access: web.Public, Streams: true, Upgrades: true, Handler: func() http.Handler { return mux },
	}))
}

func TestMiddlewareAroundRoutes(t *testing.T) {
	t.Parallel()
	program := modules.Middleware{Routes: []httpMiddleware{
		markingMiddleware("p1"), markingMiddleware("p2"), http.NewCrossOriginProtection().Handler,
		func(next http.Handler) http.Handler { return http.MaxBytesHandler(next, 20) },
	}}
	all := program.Wrap(gatewayfx.Module(), typedRoutes(markingMiddleware("own")), plainRoutes())
	modulestest.Each(t, all, func(t *testing.T, n *modulestest.Node) {
		for module, through := range map[string][]string{"typed": {"p1", "p2", "own"}, "plain": {"p1", "p2"}} {
			post := func(text, origin string) modulestest.Reply {
				return n.Do(t, modulestest.Request{
					Method: http.MethodPost, Path: "/" + module + "/echo", Body: map[string]string{"text": text}, Header: map[string]string{"Origin": origin},
				})
			}
			const own = "http://example.com" // the Host of httptest's requests
			got := post("hi", own)
			require.Equal(t, http.StatusOK, got.Status, "%s", got.Body)
			require.Equal(t, through, got.Header.Values("Through"))
			require.Contains(t, string(got.Body), through[len(through)-1])
			require.Equal(t, http.StatusForbidden, post("hi", "http://other.example").Status)
			require.Equal(t, http.StatusRequestEntityTooLarge, post(strings.Repeat("x", 20), own).Status)
		}
		require.Empty(t, n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/health"}).Header.Values("Through"))

		server := httptest.NewServer(n.API)
		defer server.Close()
		get := func(path string, headers ...string) (*http.Response, net.Conn, *bufio.Reader) {
			c, err := new(net.Dialer).DialContext(t.Context(), "tcp", server.Listener.Addr().String())
			require.NoError(t, err)
			require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
			_, err = io.WriteString(c, strings.Join(slices.Concat([]string{"GET " + path + " HTTP/1.1", "Host: a"}, headers, []string{"\r\n"}), "\r\n"))
			require.NoError(t, err)
			from := bufio.NewReader(c)
			resp, err := http.ReadResponse(from, nil)
			require.NoError(t, err)
			return resp, c, from
		}
		for _, path := range []string{"/typed/stream", "/plain/stream"} {
			resp, c, _ := get(path)
			line, err := bufio.NewReader(resp.Body).ReadString('\n')
			require.NoError(t, c.Close())
			require.NoError(t, err)
			require.Equal(t, "first\n", line)
			require.Error(t, resp.Body.Close(), "the stream had not ended")
		}
		resp, c, from := get("/plain/socket", "Connection: Upgrade", "Upgrade: websocket")
		defer c.Close()
		defer resp.Body.Close()
		require.Equal(t, http.StatusSwitchingProtocols, resp.StatusCode)
		_, err := io.WriteString(c, "hello\n")
		require.NoError(t, err)
		line, err := from.ReadString('\n')
		require.NoError(t, err)
		require.Equal(t, "echo hello\n", line)
	})
}
