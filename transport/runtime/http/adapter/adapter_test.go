package adapter_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"holon/transport/contract"
	"holon/transport/runtime/http/adapter"
)

var discardLog = slog.New(slog.DiscardHandler)

func newServingAdapter(t testing.TB, h http.HandlerFunc) *adapter.Adapter {
	t.Helper()
	a := adapter.New(adapter.Params{Log: discardLog})
	require.NoError(t, a.Register("shop", h, ""))
	a.Serve("shop")
	return a
}

func TestRegisterRefuses(t *testing.T) {
	t.Parallel()
	a := newServingAdapter(t, func(http.ResponseWriter, *http.Request) {})
	require.ErrorContains(t, a.Register("shop", http.NotFoundHandler(), ""), "two handlers")
	require.ErrorContains(t, a.Register("other", nil, ""), "no handler")
	require.ErrorContains(t, a.Register("other", http.NotFoundHandler(), "health"), "must begin with /")
}

func TestServeAndWithdraw(t *testing.T) {
	t.Parallel()
	a := newServingAdapter(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "here") })
	request := func(module string) bool {
		return a.ServeLocal(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil), module)
	}
	require.True(t, request("shop"))
	require.False(t, request("other"))
	a.Withdraw("shop")
	require.False(t, request("shop"))
	serving, healthy := a.State("shop")
	require.False(t, serving)
	require.True(t, healthy)
}

// TestWaitsForHandlers checks that the adapter waits for a handler that is still running when its module stops.
func TestWaitsForHandlers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		a := newServingAdapter(t, func(http.ResponseWriter, *http.Request) { <-release })
		go a.ServeLocal(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/", nil), "shop")
		synctest.Wait()
		a.Withdraw("shop")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, a.Wait(ctx), context.DeadlineExceeded)
		close(release)
		require.NoError(t, a.Wait(t.Context()))
	})
}

// TestContext checks that a handler's context has the principal, and no other values of the gateway's context.
func TestContext(t *testing.T) {
	t.Parallel()
	type foreign struct{}
	var principal contract.Principal
	var found any
	ended := make(chan error, 1)
	a := newServingAdapter(t, func(_ http.ResponseWriter, r *http.Request) {
		principal, found = contract.PrincipalOf(r.Context()), r.Context().Value(foreign{})
		<-r.Context().Done()
		ended <- context.Cause(r.Context())
	})
	gone := errors.New("the client has gone")
	ctx, cancel := context.WithCancelCause(context.WithValue(t.Context(), foreign{}, "x"))
	r := httptest.NewRequest(http.MethodGet, "/", nil).WithContext(ctx)
	want := contract.Principal{Subject: "u1", Roles: []string{"admin", "clerk"}, Scopes: []string{"module:a", "*"}, Key: "k"}
	adapter.SetPrincipal(r.Header, want)
	go cancel(gone)
	require.True(t, a.ServeLocal(httptest.NewRecorder(), r, "shop"))
	require.Equal(t, want, principal)
	require.Nil(t, found)
	require.ErrorIs(t, <-ended, gone)
}

func TestPanics(t *testing.T) {
	t.Parallel()
	a := newServingAdapter(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Secret", "half done")
		switch r.URL.Path {
		case "/begun":
			fmt.Fprint(w, "half")
			panic("late")
		case "/abort":
			panic(http.ErrAbortHandler)
		}
		panic("early")
	})
	w := httptest.NewRecorder()
	require.True(t, a.ServeLocal(w, httptest.NewRequest(http.MethodGet, "/", nil), "shop"))
	require.Equal(t, http.StatusInternalServerError, w.Code)
	require.Contains(t, w.Body.String(), `"code":"internal"`)
	require.NotContains(t, w.Body.String(), "early")
	require.Empty(t, w.Header().Get("X-Secret"))
	for _, path := range []string{"/begun", "/abort"} {
		require.PanicsWithValue(t, http.ErrAbortHandler, func() {
			a.ServeLocal(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil), "shop")
		})
	}
	require.NoError(t, a.Wait(t.Context()))
}

// TestHealth checks that a handler becomes unhealthy after two failed checks and healthy after one successful check. An error status,
// a panic and a hang all count as failures.
func TestHealth(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var code atomic.Int64
		code.Store(http.StatusOK)
		release := make(chan struct{})
		a := adapter.New(adapter.Params{Log: discardLog})
		var onChange []string
		var mu sync.Mutex
		require.NoError(t, a.Register("shop", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/healthz" {
				t.Errorf("asked for %s", r.URL.Path)
			}
			switch c := int(code.Load()); c {
			case 0:
				<-release
			case 1:
				panic("ill")
			default:
				w.WriteHeader(c)
			}
		}), "/healthz"))
		a.Serve("shop")
		a.StartChecks(func(module string, fault error) {
			mu.Lock()
			defer mu.Unlock()
			onChange = append(onChange, fmt.Sprint(module, ": ", fault))
		})
		takeChanges := func() string {
			synctest.Wait()
			mu.Lock()
			defer mu.Unlock()
			defer func() { onChange = nil }()
			return strings.Join(onChange, ", ")
		}
		sleep := func(d time.Duration) { <-time.After(d) } // takes no real time inside synctest
		require.Empty(t, takeChanges())
		code.Store(http.StatusServiceUnavailable)
		sleep(1500 * time.Millisecond)
		require.Empty(t, takeChanges(), "once is not twice")
		sleep(time.Second)
		require.Equal(t, "shop: GET /healthz returned status 503", takeChanges())
		_, healthy := a.State("shop")
		require.False(t, healthy)
		require.ErrorContains(t, a.Faults()["shop"], "503")
		code.Store(http.StatusFound)
		sleep(time.Second)
		require.Equal(t, "shop: <nil>", takeChanges())
		require.Empty(t, a.Faults())
		code.Store(1)
		sleep(2 * time.Second)
		require.Equal(t, "shop: GET /healthz returned status 500", takeChanges())
		code.Store(http.StatusOK)
		sleep(time.Second)
		require.Equal(t, "shop: <nil>", takeChanges())
		code.Store(0)
		sleep(5 * time.Second)
		require.Equal(t, "shop: the health check timed out", takeChanges())
		code.Store(http.StatusOK)
		close(release)
		sleep(2 * time.Second)
		require.Equal(t, "shop: <nil>", takeChanges())
		a.StopChecks()
	})
}

// TestFirstCheckDecides checks that a handler is unhealthy at once if its first check fails.
func TestFirstCheckDecides(t *testing.T) {
	t.Parallel()
	a := adapter.New(adapter.Params{Log: discardLog})
	require.NoError(t, a.Register("shop", http.NotFoundHandler(), "/healthz"))
	a.StartChecks(nil)
	defer a.StopChecks()
	require.ErrorContains(t, a.Faults()["shop"], "GET /healthz returned status 404")
}

// TestSpans checks that the handler's node records its spans as children of the gateway's span.
func TestSpans(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	a := adapter.New(adapter.Params{Log: discardLog, Tracer: sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))})
	require.NoError(t, a.Register("shop", http.NotFoundHandler(), ""))
	a.Serve("shop")
	request := func(flags string) {
		r := httptest.NewRequest(http.MethodGet, "/x", nil)
		r.Header.Set("Traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-"+flags)
		a.ServeLocal(httptest.NewRecorder(), r, "shop")
	}
	request("00")
	require.Empty(t, spans.Ended())
	request("01")
	require.Len(t, spans.Ended(), 1)
	s := spans.Ended()[0]
	require.Equal(t, "shop GET", s.Name())
	require.Equal(t, "0af7651916cd43dd8448eb211c80319c", s.SpanContext().TraceID().String())
	require.Equal(t, "b7ad6b7169203331", s.Parent().SpanID().String())
}

// startPort starts a Port that serves h on a loopback socket.
func startPort(t testing.TB, h http.HandlerFunc) (a *adapter.Adapter, p *adapter.Port, addr string) {
	t.Helper()
	a = newServingAdapter(t, h)
	p = adapter.NewPort(a, "n1~boot", 100, discardLog)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			p.ServeConn(c)
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		accepting.Wait()
		require.NoError(t, p.Close())
	})
	return a, p, ln.Addr().String()
}

func TestPort(t *testing.T) {
	t.Parallel()
	a, p, addr := startPort(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Holon-Refused", "me")
		w.Header().Set("Keep-Alive", "timeout=1")
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, r.RemoteAddr, " ", r.Header.Get("X-Holon-Module"), r.Header.Get("X-Holon-Instance"), r.Header.Get("X-Holon-Remote"))
	})
	dialer := &net.Dialer{}
	transport := &http.Transport{DialContext: adapter.Dial(dialer.DialContext, time.Minute), DisableKeepAlives: true}
	request := func(module, instance string) (int, string, string) {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/x", nil)
		require.NoError(t, err)
		adapter.SetTarget(r.Header, module, instance, "192.0.2.1:77", "shop.example.com")
		resp, err := transport.RoundTrip(r)
		require.NoError(t, err)
		defer func() { _ = resp.Body.Close() }()
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		reason, _ := adapter.RefusalReason(resp)
		require.Empty(t, resp.Header.Get("Keep-Alive"))
		return resp.StatusCode, reason, string(body)
	}
	_, reason, body := request("shop", "n1~boot")
	require.Empty(t, reason, "a handler cannot say that it was not asked")
	require.Equal(t, "192.0.2.1:77 ", body)
	_, reason, _ = request("other", "n1~boot")
	require.Contains(t, reason, "not here")
	_, reason, _ = request("shop", "n1~before")
	require.Contains(t, reason, "another process")
	code, _, body := request("", "n1~boot")
	require.Equal(t, http.StatusBadRequest, code)
	require.Contains(t, body, "for the nodes of a holon cluster")
	a.Withdraw("shop")
	_, reason, _ = request("shop", "n1~boot")
	require.Contains(t, reason, "not here")

	require.NoError(t, p.Drain(t.Context()))
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/x", nil)
	require.NoError(t, err)
	_, err = transport.RoundTrip(r)
	op, ok := errors.AsType[*net.OpError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, "dial", op.Op)
	require.ErrorContains(t, err, "does not accept requests")
}

// TestDialFailsIfThePeerIsNoNode dials a server that stays silent, one that uses another protocol, and one that closes the connection.
func TestDialFailsIfThePeerIsNoNode(t *testing.T) {
	t.Parallel()
	for what, answer := range map[string]string{"silent": "", "other": "hello, who is there?\r\n\r\n", "web": "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer func() { _ = ln.Close() }()
			gone := make(chan struct{})
			go func() {
				defer close(gone)
				if c, err := ln.Accept(); err == nil {
					_, _ = io.WriteString(c, answer)
					_, _ = io.Copy(io.Discard, c)
					_ = c.Close()
				}
			}()
			dialer := &net.Dialer{}
			_, err = adapter.Dial(dialer.DialContext, 100*time.Millisecond)(t.Context(), "tcp", ln.Addr().String())
			require.Error(t, err)
			<-gone
		})
	}
}
