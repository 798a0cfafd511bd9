package adapter

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/http/recheck"
)

// tenantRecheck is the part of a responseWriter that ends a stream whose user has lost the tenant. The flags are atomic, because a write to
// a slow client holds the writer's lock.
type tenantRecheck struct {
	// lifetime is moduleHandler.lifetime.
	lifetime      context.Context
	cancelRequest context.CancelCauseFunc
	// isStreaming is true if the gateway has marked the request with SetStreaming.
	isStreaming bool

	// isChecked is true once the checks have been scheduled.
	isChecked, hasBegun, hasLostTenant atomic.Bool
	// hijacked is nil unless the handler of a checked request has taken the connection over.
	hijacked atomic.Pointer[watchedConn]
}

// withTenantRecheck repeats the middleware's check of the tenant while h streams.
func withTenantRecheck(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		kept := recheck.Of(r.Context())
		if original, ok := httpchain.OriginalWriter(r.Context()).(*responseWriter); ok && kept.NeedsChecks() {
			stop := original.startRechecks(kept)
			defer original.afterStream(stop)
		}
		h.ServeHTTP(w, r)
	})
}

func (w *responseWriter) startRechecks(kept *recheck.Request) (stop func()) {
	w.isChecked.Store(true)
	// The handlers with Streams get the mark on all their requests. Only a GET or a gRPC call is a stream before it responds.
	isStream := w.isStreaming && (w.received.Method == http.MethodGet || w.original.IsCall)
	check := func(ctx context.Context) error {
		if isStream || w.hasBegun.Load() || kept.FollowsFeed() {
			return kept.Check(ctx)
		}
		return nil // a slow write must finish, even if a middleware refuses its repeat
	}
	return httpapi.RecheckAccess(kept.Context(), check, w.endStream)
}

// endStream keeps all further output from the client, even if the handler ignores its context.
func (w *responseWriter) endStream(cause error) {
	w.hasLostTenant.Store(true)
	w.cancelRequest(cause)
	if conn := w.hijacked.Load(); conn != nil {
		_ = conn.Close() // the handler's next read or write fails
	}
}

// afterStream is called when the handler has returned. It calls stop at once, unless the handler has left a hijacked connection to
// other goroutines, as many servers of WebSockets do.
func (t *tenantRecheck) afterStream(stop func()) {
	conn := t.hijacked.Load()
	if conn == nil || conn.open.Err() != nil {
		stop()
		return
	}
	context.AfterFunc(conn.open, func() {
		_ = conn.Close() // if the module has stopped, nothing could check the connection
		stop()
	})
}

// watchClose returns the connection for a handler that has hijacked c.
func (t *tenantRecheck) watchClose(c net.Conn) net.Conn {
	if !t.isChecked.Load() {
		return c
	}
	conn := &watchedConn{Conn: c}
	conn.open, conn.markClosed = context.WithCancel(t.lifetime)
	t.hijacked.Store(conn)
	return conn
}

// watchedConn is a hijacked connection. Its context open ends when the connection is closed, or the module has stopped.
type watchedConn struct {
	net.Conn

	open       context.Context
	markClosed context.CancelFunc
}

func (c *watchedConn) Close() error {
	c.markClosed()
	return c.Conn.Close()
}
