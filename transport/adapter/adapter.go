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

	// life ends with the adapter, streaming when it begins to go.
	life, streaming context.Context
	end             context.CancelFunc
	endStreaming    context.CancelCauseFunc

	mu       sync.Mutex
	handlers map[string]*handler
	inFlight int
	// idle tells when a handler has nothing in flight any more, or only streams.
	idle wake.Signal
	// checking is set between StartChecks and StopChecks.
	checking bool
	told     func(module string, fault error)
}

// handler is one module's, from Register to Unregister.
type handler struct {
	module string
	http   http.Handler
	health string
	// life and streaming are the adapter's, and end with Unregister too.
	life, streaming context.Context
	end             context.CancelFunc
	endStreaming    context.CancelCauseFunc
	// checks is nil while its health is not checked. Adapter.mu guards it.
	checks *checks
	// live is set between Serve and Withdraw; fault is what its health says, nil while it is well. Adapter.mu guards both.
	live  bool
	fault error
	// atWork is how many requests it is at work on.
	atWork int
	// finite is the part of atWork that does not stream.
	finite int
}

// maxAtWork is how many requests a handler is given at once, those counted that nobody waits for any more.
const maxAtWork = 4096

const tracerName = "holon/transport/adapter"

// New returns an adapter without handlers.
func New(p Params) *Adapter {
	a := &Adapter{log: p.Log, handlers: make(map[string]*handler)}
	a.life, a.end = context.WithCancel(context.Background())
	a.streaming, a.endStreaming = context.WithCancelCause(a.life)
	if p.Tracer != nil {
		a.tracer = p.Tracer.Tracer(tracerName)
	}
	return a
}

// Register takes the handler of a module. Health is a path that it answers with less than 400 while it can work; "" means
// that it always can.
func (a *Adapter) Register(module string, h http.Handler, health string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case h == nil:
		return fmt.Errorf("module %q has no handler", module)
	case a.handlers[module] != nil:
		return fmt.Errorf("module %q has two handlers", module)
	case health != "" && !strings.HasPrefix(health, "/"):
		return fmt.Errorf("module %q: the path of its health must begin with /, not %q", module, health)
	}
	own := &handler{module: module, http: h, health: health}
	own.life, own.end = context.WithCancel(a.life)
	own.streaming, own.endStreaming = context.WithCancelCause(a.streaming)
	a.handlers[module] = own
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
	defer h.end()
	h.endStreaming(errStopping)
	a.stopChecks(h)
	if n := a.await(ctx, &h.atWork); n > 0 {
		return fmt.Errorf("requests of module %s that still ran and were cancelled: %d: %w", module, n, ctx.Err())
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
	a.turn(module, true)
	a.startChecks(module)
}

// Withdraw closes it: requests from now on are refused. Those in flight go on.
func (a *Adapter) Withdraw(module string) { a.turn(module, false) }

// Hold withdraws a module's handler and waits for its requests, except for streams and upgraded connections, which go on until Unregister.
// When ctx ends first, the error says how many still run. Either way Serve undoes it.
func (a *Adapter) Hold(ctx context.Context, module string) error {
	h := a.turn(module, false)
	if h == nil {
		return nil
	}
	if n := a.await(ctx, &h.finite); n > 0 {
		return fmt.Errorf("HTTP requests that still run: %d", n)
	}
	return nil
}

func (a *Adapter) turn(module string, live bool) *handler {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.handlers[module]
	if h != nil {
		h.live = live
	}
	return h
}

// Serves reports whether a module's handler takes requests here, and whether it is well.
func (a *Adapter) Serves(module string) (live, well bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.handlers[module]
	if h == nil {
		return false, false
	}
	return h.live, h.fault == nil
}

// Faults are the modules whose health is bad, and how.
func (a *Adapter) Faults() map[string]error {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := make(map[string]error)
	for name, h := range a.handlers {
		if h.fault != nil {
			out[name] = h.fault
		}
	}
	return out
}

// begin counts a request in, nil for a module that takes none.
func (a *Adapter) begin(module string, streams bool) *handler {
	a.mu.Lock()
	defer a.mu.Unlock()
	h := a.handlers[module]
	if h == nil || !h.live || h.atWork >= maxAtWork {
		return nil
	}
	a.inFlight++
	h.atWork++
	if !streams {
		h.finite++
	}
	return h
}

func (a *Adapter) leave(h *handler, streams bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.inFlight--
	if !streams {
		h.finite--
	}
	if h.atWork--; h.finite == 0 {
		a.idle.Send()
	}
}

// Wait returns when the handlers are at work on nothing, or with the context's error when it ends first.
func (a *Adapter) Wait(ctx context.Context) error {
	if a.await(ctx, &a.inFlight) > 0 {
		return ctx.Err()
	}
	return nil
}

// await waits until a count of requests, which mu guards, is 0 or ctx ends, and returns the count.
func (a *Adapter) await(ctx context.Context, count *int) int {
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
func (a *Adapter) EndStreams() { a.endStreaming(errGoing) }

// Stop ends the checks and the contexts of all requests, and waits for the handlers until ctx ends; one that takes no notice is
// left behind.
func (a *Adapter) Stop(ctx context.Context) error {
	a.StopChecks()
	a.end()
	if err := a.Wait(ctx); err != nil {
		return fmt.Errorf("handlers are still at work: %w", err)
	}
	return nil
}

// registered returns the handlers, sorted by module.
func (a *Adapter) registered() []*handler {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.SortedFunc(maps.Values(a.handlers), func(x, y *handler) int { return strings.Compare(x.module, y.module) })
}
