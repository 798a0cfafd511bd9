package adapter_test

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/events"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/tenancy"
	"holon/transport/web"
)

const tenantName tenancy.Name = "tenant"

func withTenant(r *http.Request, id string) *http.Request {
	return r.WithContext(tenantName.Mark(callctx.WithEncodedValues(r.Context(), "tenant="+id)))
}

// middlewareFunc is a middleware in the form of one function.
type middlewareFunc func(w http.ResponseWriter, r *http.Request, next http.Handler)

func (f middlewareFunc) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { f(w, r, next) })
}

// admit takes the tenant from a header, which it then removes.
func admit(w http.ResponseWriter, r *http.Request, next http.Handler) {
	id := r.Header.Get("Org")
	r.Header.Del("Org")
	next.ServeHTTP(w, withTenant(r, id))
}

func respond(code int) middlewareFunc {
	return func(w http.ResponseWriter, _ *http.Request, _ http.Handler) { w.WriteHeader(code) }
}

// tenantSite serves one handler of a module with tenants.
type tenantSite struct {
	adapter *adapter.Adapter
	log     bytes.Buffer
	// middleware can be replaced while a request runs.
	middleware      atomic.Pointer[middlewareFunc]
	passes, handled atomic.Int64
}

func newTenantSite(t testing.TB, h http.HandlerFunc) *tenantSite {
	s := new(tenantSite)
	s.use(admit)
	s.adapter = adapter.New(adapter.Params{Log: slog.New(slog.NewTextHandler(&s.log, nil))})
	counted := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.handled.Add(1)
		h(w, r)
	})
	current := middlewareFunc(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
		s.passes.Add(1)
		(*s.middleware.Load())(w, r, next)
	})
	require.NoError(t, s.adapter.Register("shop", adapter.Wrap(counted, tenantName, false, current.wrap), ""))
	s.adapter.Serve("shop")
	t.Cleanup(func() { require.NoError(t, s.adapter.Stop(context.Background())) })
	return s
}

func (s *tenantSite) use(f middlewareFunc) { s.middleware.Store(&f) }

// start sends a request of the tenant 1. When the request ends, the channel receives whether its response was aborted.
func (s *tenantSite) start(w http.ResponseWriter, r *http.Request) <-chan bool {
	r.Header.Set("Org", "1")
	ended := make(chan bool, 1)
	go func() {
		defer func() { ended <- recover() != nil }()
		s.adapter.ServeLocal(w, r, "shop")
	}()
	synctest.Wait()
	return ended
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func streamUntilCancelled(w http.ResponseWriter, r *http.Request) {
	w.WriteHeader(http.StatusOK)
	<-r.Context().Done()
	_, _ = io.WriteString(w, "too late")
}

func newGet() *http.Request { return httptest.NewRequest(http.MethodGet, "/live", nil) }

func TestStreamEndsWithoutItsTenant(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		later   middlewareFunc
		warning string
	}{
		"refusal":  {later: respond(http.StatusForbidden)},
		"redirect": {later: respond(http.StatusFound)},
		"other tenant": {later: func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			next.ServeHTTP(w, withTenant(r, "2"))
		}},
		"no tenant": {later: func(w http.ResponseWriter, r *http.Request, next http.Handler) { next.ServeHTTP(w, r) }},
		"replaced context": {later: func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			next.ServeHTTP(w, withTenant(r.WithContext(context.Background()), "1"))
		}},
		"lasting limit":  {later: respond(http.StatusTooManyRequests), warning: "status 429"},
		"lasting outage": {later: respond(http.StatusServiceUnavailable), warning: "status 503"},
		"panic":          {later: func(http.ResponseWriter, *http.Request, http.Handler) { panic("no members") }, warning: "no members"},
		"hang":           {later: func(http.ResponseWriter, *http.Request, http.Handler) { <-time.After(time.Minute) }, warning: "in time"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTenantSite(t, streamUntilCancelled)
				w := httptest.NewRecorder()
				ended := s.start(w, newGet())
				pass(time.Minute)
				require.Empty(t, ended)
				require.EqualValues(t, 21, s.passes.Load())

				s.use(c.later) // right after a check, which is the worst moment
				pass(5 * time.Second)
				require.Len(t, ended, 1)
				require.True(t, <-ended, "the response must not appear complete")
				require.Empty(t, w.Body.String())
				pass(time.Hour)
				require.EqualValues(t, 1, s.handled.Load())
				require.Contains(t, s.log.String(), c.warning)
				require.Equal(t, c.warning == "", s.log.Len() == 0)
			})
		})
	}
}

func TestStreamSurvivesBriefTrouble(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newTenantSite(t, streamUntilCancelled)
		ended := s.start(httptest.NewRecorder(), newGet())
		s.use(respond(http.StatusServiceUnavailable))
		pass(4 * time.Second)
		s.use(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			if web.IsRecheck(r) {
				admit(w, r, next)
			}
		})
		pass(time.Minute)
		require.Empty(t, ended)
	})
}

func TestSlowWriteIsNotRechecked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newTenantSite(t, func(http.ResponseWriter, *http.Request) { <-time.After(time.Minute) })
		r := httptest.NewRequest(http.MethodPost, "/import", nil)
		adapter.SetStreaming(r.Header)
		ended := s.start(httptest.NewRecorder(), r)
		require.False(t, <-ended)
		require.EqualValues(t, 1, s.passes.Load())
	})
}

func TestRecheckHasTheBodyThatTheMiddlewareHasRead(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newTenantSite(t, streamUntilCancelled)
		s.use(func(w http.ResponseWriter, r *http.Request, next http.Handler) {
			next.ServeHTTP(w, withTenant(r, r.PostFormValue("org")))
		})
		r := httptest.NewRequest(http.MethodPost, "/chat", strings.NewReader("org=7"))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		ended := s.start(httptest.NewRecorder(), r)
		pass(time.Minute)
		require.Empty(t, ended)
		require.EqualValues(t, 21, s.passes.Load())
	})
}

// hijackableRecorder has a connection for the handler.
type hijackableRecorder struct {
	*httptest.ResponseRecorder

	conn net.Conn
}

func (w hijackableRecorder) Hijack() (net.Conn, *bufio.ReadWriter, error) { return w.conn, nil, nil }

func TestConnectionThatOutlivesItsHandlerIsRechecked(t *testing.T) {
	t.Parallel()
	for _, isClosedByHandler := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var hijacked net.Conn
			s := newTenantSite(t, func(w http.ResponseWriter, _ *http.Request) { hijacked, _, _ = http.NewResponseController(w).Hijack() })
			client, server := net.Pipe()
			r := newGet()
			r.Header.Set("Upgrade", "websocket")
			<-s.start(hijackableRecorder{httptest.NewRecorder(), server}, r)
			pass(time.Minute)
			require.NoError(t, client.SetReadDeadline(time.Now().Add(5*time.Second)))
			wantPasses := s.passes.Load()
			if isClosedByHandler {
				require.NoError(t, hijacked.Close())
			} else {
				s.use(respond(http.StatusForbidden))
				wantPasses++
			}
			_, err := client.Read(make([]byte, 1))
			require.ErrorIs(t, err, io.EOF)
			pass(time.Minute)
			require.Equal(t, wantPasses, s.passes.Load())
		})
	}
}

func TestLongPollOfAFeedIsRechecked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var feed events.Feed[int]
		s := newTenantSite(t, func(_ http.ResponseWriter, r *http.Request) {
			for range feed.Follow(r.Context()) {
				return
			}
		})
		ended := s.start(httptest.NewRecorder(), newGet())
		pass(time.Minute)
		require.Empty(t, ended)
		s.use(respond(http.StatusForbidden))
		pass(5 * time.Second)
		require.Len(t, ended, 1)
	})
}

func TestFeedEndsIfTheHandlerSetsTheTenant(t *testing.T) {
	t.Parallel()
	var feed events.Feed[int]
	for name, serve := range map[string]http.HandlerFunc{
		"Serve": func(w http.ResponseWriter, r *http.Request) {
			_ = feed.Serve(web.OpenStream(w, r, "text/event-stream"), func(e int) (any, bool) { return e, true })
		},
		"Follow": func(_ http.ResponseWriter, r *http.Request) {
			for range feed.Follow(r.Context()) {
				return
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newTenantSite(t, func(w http.ResponseWriter, r *http.Request) { admit(w, r, serve) })
				s.use(func(w http.ResponseWriter, r *http.Request, next http.Handler) { next.ServeHTTP(w, r) })
				ended := s.start(httptest.NewRecorder(), newGet())
				pass(4 * time.Second)
				require.Empty(t, ended)
				pass(time.Second)
				require.Len(t, ended, 1)
				require.False(t, <-ended)
				require.Contains(t, s.log.String(), "modules.RouteMiddleware")
			})
		})
	}
}

// BenchmarkShortRequest shows what a request pays for the chance that it becomes a stream.
func BenchmarkShortRequest(b *testing.B) {
	for name, tenant := range map[string]tenancy.Name{"not kept": "", "kept": tenantName} {
		b.Run(name, func(b *testing.B) {
			a := adapter.New(adapter.Params{Log: slog.New(slog.DiscardHandler)})
			doNothing := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
			handler := adapter.Wrap(doNothing, tenant, false, middlewareFunc(admit).wrap)
			require.NoError(b, a.Register("shop", handler, ""))
			a.Serve("shop")
			r := newGet()
			for _, name := range []string{"Accept", "Accept-Encoding", "Accept-Language", "Cookie", "User-Agent", "X-Request-Id"} {
				r.Header.Set(name, "text")
			}
			w := httptest.NewRecorder()
			b.ReportAllocs()
			for b.Loop() {
				r.Header.Set("Org", "1")
				a.ServeLocal(w, r, "shop")
			}
		})
	}
}
