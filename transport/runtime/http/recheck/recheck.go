// Package recheck asks a module's HTTP middleware again whether an open stream may keep its tenant. The middleware has chosen the tenant,
// and has checked that the user belongs to it, so only the middleware can tell when that ends.
//
// A recheck sends a copy of the original request through the same chain. The response is discarded, and the copy stops before the handler.
// The package has no timer, and ends no stream: packages httpapi and adapter pass [Request.Check] to httpapi.RecheckAccess.
package recheck

import (
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/tenancy"
)

// A copy has this header, with a value that no client knows. guard needs it if a middleware has replaced the copy's context.
const markHeader = "X-Holon-Recheck"

var markValue = rand.Text()

// IsCopy reports whether r is the copy of a recheck.
func IsCopy(r *http.Request) bool {
	mark := r.Header[markHeader]
	return attemptOf(r.Context()) != nil || (len(mark) == 1 && mark[0] == markValue)
}

// guard returns the handler to put inside the middleware. It passes a client's request on to h, and never the copy of a recheck.
func guard(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx := r.Context()
		if IsCopy(r) {
			if a := attemptOf(ctx); a != nil {
				a.tenant.Store(new(tenancy.NameOf(ctx).Of(ctx)))
			}
			return
		}
		if kept := Of(ctx); kept != nil {
			kept.body.stopRecording()
			kept.tenant.Store(new(tenancy.NameOf(ctx).Of(ctx)))
		}
		h.ServeHTTP(w, r)
	})
}

// attempt is one pass of a copy through the middleware. It is also the copy's http.ResponseWriter. A middleware may call the next handler
// in another goroutine.
type attempt struct {
	header http.Header
	// status is 0 unless a middleware has responded.
	status atomic.Int64
	// tenant is nil unless the copy has reached guard.
	tenant atomic.Pointer[tenancy.Tenant]
}

type attemptKey struct{}

func attemptOf(ctx context.Context) *attempt {
	a, _ := ctx.Value(attemptKey{}).(*attempt)
	return a
}

func (a *attempt) Header() http.Header { return a.header }

func (a *attempt) WriteHeader(code int) {
	if code >= http.StatusOK {
		a.status.CompareAndSwap(0, int64(code))
	}
}

func (a *attempt) Write(p []byte) (int, error) { return len(p), nil }

var silentLog = slog.New(slog.DiscardHandler)

// newContext returns the context of the attempt's copy. What the middleware does with it appears in no trace, record or log of the stream.
func (a *attempt) newContext(ctx context.Context) context.Context {
	ctx, _ = callctx.WithJournal(ctx, time.Now())
	ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{})
	ctx = httpchain.WithLogger(ctx, silentLog)
	return context.WithValue(ctx, attemptKey{}, a)
}

// run passes the copy r through the chain. It returns nil if r has reached guard with the tenant want, and errRefused if the middleware has
// decided otherwise. Any other error means that the middleware could not decide.
func (a *attempt) run(chain http.Handler, r *http.Request, want tenancy.Tenant) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("a middleware panicked: %v\n%s", p, debug.Stack())
		}
	}()
	chain.ServeHTTP(a, r)
	tenant := a.tenant.Load()
	code := int(a.status.Load())
	switch {
	case tenant != nil && *tenant == want:
		return nil
	case tenant == nil && isTemporary(code):
		return fmt.Errorf("a middleware responded with the status %d", code)
	default:
		return errRefused
	}
}

func isTemporary(code int) bool {
	return code == http.StatusRequestTimeout || code == http.StatusTooManyRequests || code >= http.StatusInternalServerError
}
