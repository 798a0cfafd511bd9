package adapter

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"golang.org/x/time/rate"

	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/tracedetail"
	"holon/transport/runtime/wake"
)

// Params holds the dependencies of an Adapter.
type Params struct {
	Log *slog.Logger
	// Tracer records a span for each request whose trace is sampled. It may be nil.
	Tracer trace.TracerProvider
	// Strict must be set if the dispatcher checks the principals of local calls; see dispatch.Params.Strict.
	Strict bool
}

// Adapter runs the http.Handlers of the modules on one node that have the part modules.Handler. It is safe for concurrent use. A
// module may go through Register, Serve and Unregister any number of times.
type Adapter struct {
	log    *slog.Logger
	tracer trace.Tracer
	// tracesAll is true if the node keeps its requests, and so needs a span even if the trace is not sampled.
	tracesAll bool
	strict    bool

	// lifetime is the parent of every request's context. Stop cancels it.
	//
	// streamLifetime is a child of lifetime that additionally ends streaming requests. EndStreams cancels it.
	lifetime, streamLifetime context.Context
	cancel                   context.CancelFunc
	cancelStreams            context.CancelCauseFunc

	mu       sync.Mutex
	handlers map[string]*moduleHandler
	inFlight int
	// idle is signalled whenever a request ends and its handler runs no other requests, not counting streams. The signal wakes
	// awaitNoRequests.
	idle wake.Signal
	// checksEnabled is true between StartChecks and StopChecks.
	checksEnabled  bool
	onHealthChange func(module string, fault error)
}

// moduleHandler holds one module's handler and its state, from Register to Unregister. Adapter.mu guards checker and the fields after
// it.
type moduleHandler struct {
	module     string
	http       http.Handler
	healthPath string
	// needsSignIn is true if the handler is not public. It does not change once the handler serves.
	needsSignIn bool
	log         *slog.Logger
	// fullWarning limits how often the adapter logs that the handler runs maxRequests requests.
	fullWarning rate.Sometimes
	// lifetime is the parent context of this handler's requests, and streamLifetime is the parent context of its streaming requests.
	// Unregister cancels them. Each also ends with the Adapter's context of the same name.
	lifetime, streamLifetime context.Context
	cancel                   context.CancelFunc
	cancelStreams            context.CancelCauseFunc
	// checker is nil while no health checks run.
	checker *healthChecker
	// serving is true while the handler accepts new requests. healthErr is the result of the health checks, and is nil while the
	// handler is healthy.
	serving   bool
	healthErr error
	// inFlight counts the requests that the handler is running, and maxRequests limits them. A request counts until the handler
	// returns, even if its client has disconnected.
	inFlight, maxRequests int
	// nonStreaming counts the running requests that are not streams.
	nonStreaming int
}

// defaultMaxRequests limits the requests that one handler runs at once, until SetMaxRequests is called.
const defaultMaxRequests = 4096

const tracerName = "holon/transport/adapter"

// New returns an adapter without handlers.
func New(p Params) *Adapter {
	a := &Adapter{log: p.Log, strict: p.Strict, handlers: make(map[string]*moduleHandler)}
	a.lifetime, a.cancel = context.WithCancel(context.Background()) // the parent of the requests' contexts
	a.streamLifetime, a.cancelStreams = context.WithCancelCause(a.lifetime)
	if _, off := p.Tracer.(noop.TracerProvider); !off && p.Tracer != nil {
		a.tracer, a.tracesAll = p.Tracer.Tracer(tracerName), tracedetail.Enabled(p.Tracer)
	}
	return a
}

// Register adds a module's handler, which gets no requests before Serve. healthPath is a path for which the handler returns a status
// below 400 while it is healthy. If healthPath is empty, the handler always counts as healthy.
func (a *Adapter) Register(module string, h http.Handler, healthPath string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case h == nil:
		return fmt.Errorf("module %q has no handler", module)
	case a.handlers[module] != nil:
		return fmt.Errorf("module %q has two handlers", module)
	case healthPath != "" && !strings.HasPrefix(healthPath, "/"):
		return fmt.Errorf("module %q: the path of its health check must begin with /, not %q", module, healthPath)
	}
	entry := &moduleHandler{module: module, http: h, healthPath: healthPath, log: a.log.With("module", module), maxRequests: defaultMaxRequests}
	entry.fullWarning.Interval = time.Minute
	entry.lifetime, entry.cancel = context.WithCancel(httpchain.WithLogger(a.lifetime, entry.log))
	entry.streamLifetime, entry.cancelStreams = context.WithCancelCause(a.streamLifetime)
	a.handlers[module] = entry
	return nil
}

// SetMaxRequests sets how many requests a module's handler may run at once. It does nothing if the module has no handler.
func (a *Adapter) SetMaxRequests(module string, limit int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if h := a.handlers[module]; h != nil {
		h.maxRequests = limit
	}
}

// FullReason returns the text for a client whose request was refused because the module's handler was running its maximum of requests.
func (a *Adapter) FullReason(module string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if h := a.handlers[module]; h != nil {
		return h.fullReason()
	}
	return reasonNoModule
}

// fullReason names the handler's limit and the field that changes it. The caller holds Adapter.mu.
func (h *moduleHandler) fullReason() string {
	return fmt.Sprintf("module %s already runs its maximum of %d requests on a node (raise MaxRequests in its modules.HTTP)", h.module, h.maxRequests)
}

// Unregister removes a module's handler, if there is one, so that the module can be registered again. It stops the health checks, and
// cancels streams and upgraded connections at once.
//
// Unregister then waits until the handler has returned from all requests, including the cancelled streams. If ctx ends first, it
// cancels the remaining requests and returns an error with their number.
func (a *Adapter) Unregister(ctx context.Context, module string) error {
	a.mu.Lock()
	h := a.handlers[module]
	delete(a.handlers, module)
	a.mu.Unlock()
	if h == nil {
		return nil
	}
	defer h.cancel()
	h.cancelStreams(errModuleStopping)
	a.stopHealthChecker(h)
	if n := a.awaitNoRequests(ctx, &h.inFlight); n > 0 {
		return fmt.Errorf("module %s still had running requests (%d), which were cancelled: %w", module, n, ctx.Err())
	}
	return nil
}

// Serve lets a module's handler receive requests. It does nothing if the module has no handler.
//
// If health checks are enabled, the handler's first Serve also starts its checks, and waits for the first result.
func (a *Adapter) Serve(module string) {
	a.setServing(module, true)
	a.startHealthChecker(module)
}

// Withdraw makes the adapter refuse new requests for a module. Requests in flight continue.
func (a *Adapter) Withdraw(module string) { a.setServing(module, false) }

// Hold refuses new requests for a module, and waits for the module's requests in flight. If ctx ends first, Hold returns an error with
// the number of running requests. In either case, a later Serve lets requests through again.
//
// Hold does not wait for streams and upgraded connections, which continue until Unregister.
func (a *Adapter) Hold(ctx context.Context, module string) error {
	h := a.setServing(module, false)
	if h == nil {
		return nil
	}
	if n := a.awaitNoRequests(ctx, &h.nonStreaming); n > 0 {
		return fmt.Errorf("HTTP requests that still run: %d", n)
	}
	return nil
}

// setServing sets whether a module's handler receives requests. It returns the handler, or nil if the module has none.
func (a *Adapter) setServing(module string, serving bool) *moduleHandler {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.handlers[module]
	if h != nil {
		h.serving = serving
	}
	return h
}

// State reports whether a module's handler accepts requests on this node, and whether it is healthy. Both are false if the module has
// no handler.
func (a *Adapter) State(module string) (serving, healthy bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.handlers[module]
	if h == nil {
		return false, false
	}
	return h.serving, h.healthErr == nil
}

// Faults returns the error of each module that fails its health checks.
func (a *Adapter) Faults() map[string]error {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := make(map[string]error)
	for name, h := range a.handlers {
		if h.healthErr != nil {
			out[name] = h.healthErr
		}
	}
	return out
}

// beginRequest counts a new request and returns the module's handler. The caller must call endRequest afterwards.
//
// If the module has no handler, refuses requests, or already runs its maximum of requests, beginRequest returns nil and the reason.
func (a *Adapter) beginRequest(module string, streaming bool) (h *moduleHandler, refusal string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	h = a.handlers[module]
	if h == nil || !h.serving {
		return nil, reasonNoModule
	}
	if h.inFlight >= h.maxRequests {
		h.fullWarning.Do(func() {
			h.log.Warn("a handler runs its maximum of requests, and refuses more", "requests", h.maxRequests, "hint", "MaxRequests in modules.HTTP")
		})
		return nil, h.fullReason()
	}
	a.inFlight++
	h.inFlight++
	if !streaming {
		h.nonStreaming++
	}
	return h, ""
}

func (a *Adapter) endRequest(h *moduleHandler, streaming bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.inFlight--
	if !streaming {
		h.nonStreaming--
	}
	if h.inFlight--; h.nonStreaming == 0 {
		a.idle.Send()
	}
}

// Wait waits until no handler is running a request. If ctx ends first, it returns the context's error.
func (a *Adapter) Wait(ctx context.Context) error {
	if a.awaitNoRequests(ctx, &a.inFlight) > 0 {
		return ctx.Err()
	}
	return nil
}

// awaitNoRequests waits until the request counter *inFlight is 0 or ctx ends, and returns the counter's last value. The counter must be
// guarded by a.mu.
func (a *Adapter) awaitNoRequests(ctx context.Context, inFlight *int) int {
	for {
		a.mu.Lock()
		n, idle := *inFlight, a.idle.Next()
		a.mu.Unlock()
		if n == 0 || ctx.Err() != nil {
			return n
		}
		select {
		case <-idle:
		case <-ctx.Done():
		}
	}
}

// EndStreams cancels the contexts of all streaming requests. A node calls it when it begins to stop.
func (a *Adapter) EndStreams() { a.cancelStreams(errNodeStopping) }

// Stop stops the health checks, cancels the contexts of all requests, and waits for the handlers until ctx ends. A handler that
// ignores its context keeps running, and Stop then returns an error.
func (a *Adapter) Stop(ctx context.Context) error {
	a.StopChecks()
	a.cancel()
	if err := a.Wait(ctx); err != nil {
		return fmt.Errorf("HTTP handlers are still running: %w", err)
	}
	return nil
}

// sortedHandlers returns the registered handlers, sorted by module name.
func (a *Adapter) sortedHandlers() []*moduleHandler {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.SortedFunc(maps.Values(a.handlers), func(x, y *moduleHandler) int { return strings.Compare(x.module, y.module) })
}
