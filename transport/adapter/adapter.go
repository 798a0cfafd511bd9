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

	"holon/transport/wake"

	"go.opentelemetry.io/otel/trace"
)

// Params are what an adapter needs.
type Params struct {
	Log *slog.Logger
	// Tracer takes a span of every request that is traced; it may be nil.
	Tracer trace.TracerProvider
}

// Adapter is the handlers of one node. It is safe for concurrent use: a module may go through Register, Serve and Unregister any
// number of times.
type Adapter struct {
	log    *slog.Logger
	tracer trace.Tracer

	// lifetime ends with the adapter, streaming when it begins to go.
	lifetime, streamLifetime context.Context
	cancel                   context.CancelFunc
	cancelStreams            context.CancelCauseFunc

	mu       sync.Mutex
	handlers map[string]*moduleHandler
	inFlight int
	// idle tells when a handler has nothing in flight any more, or only streams.
	idle wake.Signal
	// checksEnabled is set between StartChecks and StopChecks.
	checksEnabled  bool
	onHealthChange func(module string, fault error)
}

// moduleHandler is one module's, from Register to Unregister.
type moduleHandler struct {
	module     string
	http       http.Handler
	healthPath string
	// lifetime and streaming are the adapter's, and end with Unregister too.
	lifetime, streamLifetime context.Context
	cancel                   context.CancelFunc
	cancelStreams            context.CancelCauseFunc
	// checker is nil while its health is not checked. Adapter.mu guards it.
	checker *healthChecker
	// serving is set between Serve and Withdraw; fault is what its health says, nil while it is well. Adapter.mu guards both.
	serving   bool
	healthErr error
	// inFlight is how many requests it is at work on.
	inFlight int
	// nonStreaming is the part of inFlight that does not stream.
	nonStreaming int
}

// maxInFlight is how many requests a handler is given at once, those counted that nobody waits for any more.
const maxInFlight = 4096

const tracerName = "holon/transport/adapter"

// New returns an adapter without handlers.
func New(p Params) *Adapter {
	a := &Adapter{log: p.Log, handlers: make(map[string]*moduleHandler)}
	a.lifetime, a.cancel = context.WithCancel(context.Background())
	a.streamLifetime, a.cancelStreams = context.WithCancelCause(a.lifetime)
	if p.Tracer != nil {
		a.tracer = p.Tracer.Tracer(tracerName)
	}
	return a
}

// Register takes the handler of a module. Health is a path that it answers with less than 400 while it can work; "" means
// that it always can.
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
	entry := &moduleHandler{module: module, http: h, healthPath: healthPath}
	entry.lifetime, entry.cancel = context.WithCancel(a.lifetime)
	entry.streamLifetime, entry.cancelStreams = context.WithCancelCause(a.streamLifetime)
	a.handlers[module] = entry
	return nil
}

// Unregister withdraws a module's handler and forgets it, so that Register and Serve work again. It stops the health check, ends
// streams and upgraded connections at once, and waits for the other requests until ctx ends. Then it cancels those that still
// run, and the error says how many they are. A module without a handler is passed over.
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
	a.stopChecker(h)
	if n := a.awaitZero(ctx, &h.inFlight); n > 0 {
		return fmt.Errorf("module %s still had running requests (%d), which were cancelled: %w", module, n, ctx.Err())
	}
	return nil
}

// Empty reports whether no module has a handler here.
func (a *Adapter) Empty() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.handlers) == 0
}

// Serve opens a module's handler to requests. One that has none is passed over. After StartChecks, the first Serve of a handler
// also starts its health check, and returns when the first result is in Faults.
func (a *Adapter) Serve(module string) {
	a.setServing(module, true)
	a.startChecker(module)
}

// Withdraw closes it: requests from now on are refused. Those in flight go on.
func (a *Adapter) Withdraw(module string) { a.setServing(module, false) }

// Hold withdraws a module's handler and waits for its requests, except for streams and upgraded connections, which go on until Unregister.
// When ctx ends first, the error says how many still run. Either way Serve undoes it.
func (a *Adapter) Hold(ctx context.Context, module string) error {
	h := a.setServing(module, false)
	if h == nil {
		return nil
	}
	if n := a.awaitZero(ctx, &h.nonStreaming); n > 0 {
		return fmt.Errorf("HTTP requests that still run: %d", n)
	}
	return nil
}

func (a *Adapter) setServing(module string, serving bool) *moduleHandler {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.handlers[module]
	if h != nil {
		h.serving = serving
	}
	return h
}

// State reports whether a module's handler takes requests here, and whether it is well.
func (a *Adapter) State(module string) (serving, healthy bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.handlers[module]
	if h == nil {
		return false, false
	}
	return h.serving, h.healthErr == nil
}

// Faults are the modules whose health is bad, and how.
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

// beginRequest counts a request in, nil for a module that takes none.
func (a *Adapter) beginRequest(module string, streaming bool) *moduleHandler {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.handlers[module]
	if h == nil || !h.serving || h.inFlight >= maxInFlight {
		return nil
	}
	a.inFlight++
	h.inFlight++
	if !streaming {
		h.nonStreaming++
	}
	return h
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

// Wait returns when the handlers are at work on nothing, or with the context's error when it ends first.
func (a *Adapter) Wait(ctx context.Context) error {
	if a.awaitZero(ctx, &a.inFlight) > 0 {
		return ctx.Err()
	}
	return nil
}

// awaitZero waits until a count of requests, which mu guards, is 0 or ctx ends, and returns the count.
func (a *Adapter) awaitZero(ctx context.Context, count *int) int {
	for {
		a.mu.Lock()
		n, idle := *count, a.idle.Next()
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

// EndStreams ends the contexts of requests that stream: the node begins to go.
func (a *Adapter) EndStreams() { a.cancelStreams(errNodeStopping) }

// Stop ends the checks and the contexts of all requests, and waits for the handlers until ctx ends; one that takes no notice is
// left behind.
func (a *Adapter) Stop(ctx context.Context) error {
	a.StopChecks()
	a.cancel()
	if err := a.Wait(ctx); err != nil {
		return fmt.Errorf("HTTP handlers are still running: %w", err)
	}
	return nil
}

// sortedHandlers returns the handlers, sorted by module.
func (a *Adapter) sortedHandlers() []*moduleHandler {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.SortedFunc(maps.Values(a.handlers), func(x, y *moduleHandler) int { return strings.Compare(x.module, y.module) })
}
