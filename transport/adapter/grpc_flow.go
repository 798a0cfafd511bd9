package adapter

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	_ "unsafe" // for go:linkname

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"holon/transport/grpcwire"
	"holon/transport/internal/httpchain"
	"holon/transport/status"
	"holon/transport/tracedetail"
)

// addGlobalServerOptions adds options to every grpc.Server that is created afterwards. grpc-go keeps it internal, but has promised never
// to change it, because its released observability module uses it.
//
// No public API can replace it. A module creates its server itself, and may hide it in a mux. Server.Serve has flow control of its own,
// but gives a method an empty context, without the user, the trace or the values of the module's middleware.
//
//go:linkname addGlobalServerOptions google.golang.org/grpc/internal.AddGlobalServerOptions
var addGlobalServerOptions any

func init() {
	add := addGlobalServerOptions.(func(...grpc.ServerOption))
	add(grpc.StatsHandler(grpcObserver{}))
}

// flowControlledBody is the request body of a streaming call. It makes the client wait for a slow method.
//
// grpc-go's ServeHTTP reads a request into memory as fast as it arrives. So while such a server has the call, Read blocks until the
// method has received the messages that it was given. Other handlers read only what they need, and never block.
type flowControlledBody struct {
	io.ReadCloser
	// window is how many unreceived bytes the server may hold, besides one message and one read.
	window int

	mu      sync.Mutex
	changed sync.Cond
	// servers counts the grpc-go servers that have the call.
	servers int
	closed  bool
	// read counts the messages that the server has read, and received those that it has passed on to the method. unreceivedBytes is
	// the difference in bytes.
	read            grpcwire.Counter
	received        int
	unreceivedBytes int
}

// sharedWindow is the window of a call that has come through an application's own server. By default, net/http lets one waiting call
// stall all requests on its connection. So a client is made to wait only as late as grpc-go's own transport may do it.
const sharedWindow = 16 << 20

type flowControlledBodyKey struct{}

// withFlowControl replaces the body of r, and returns the context in which grpcObserver finds the new one.
func withFlowControl(ctx context.Context, r *http.Request, sent *original) context.Context {
	b := &flowControlledBody{ReadCloser: r.Body}
	b.changed.L = &b.mu
	if sent.ViaHostServer {
		b.window = sharedWindow
	}
	r.Body = b
	return context.WithValue(ctx, flowControlledBodyKey{}, b)
}

func (b *flowControlledBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	for b.isAhead() {
		b.changed.Wait()
	}
	b.mu.Unlock()
	n, err := b.ReadCloser.Read(p)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.read.Consume(p[:n])
	b.unreceivedBytes += n
	return n, err
}

// isAhead reports whether the server has read enough for now. The caller holds mu.
func (b *flowControlledBody) isAhead() bool {
	hasMessage := b.read.Complete > b.received
	return b.servers > 0 && !b.closed && hasMessage && b.unreceivedBytes > b.window
}

// Close interrupts a blocked Read.
func (b *flowControlledBody) Close() error {
	b.update(func() { b.closed = true })
	return b.ReadCloser.Close()
}

// update makes a change, and wakes a Read that may continue after it.
func (b *flowControlledBody) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
	if !b.isAhead() {
		b.changed.Broadcast()
	}
}

// grpcObserver is a stats handler of every grpc.Server in the program. It tells a flowControlledBody what has become of its messages, and
// ignores the calls that have not come through an Adapter.
type grpcObserver struct{}

func (grpcObserver) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (grpcObserver) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

// HandleConn runs before ServeHTTP reads a request, and when it returns.
func (grpcObserver) HandleConn(ctx context.Context, event stats.ConnStats) {
	b, ok := ctx.Value(flowControlledBodyKey{}).(*flowControlledBody)
	if !ok {
		return
	}
	switch event.(type) {
	case *stats.ConnBegin:
		b.update(func() { b.servers++ })
	case *stats.ConnEnd:
		b.update(func() { b.servers-- })
	}
}

// HandleRPC counts each message that a method receives.
func (grpcObserver) HandleRPC(ctx context.Context, event stats.RPCStats) {
	switch event := event.(type) {
	case *stats.InPayload:
		if b, ok := ctx.Value(flowControlledBodyKey{}).(*flowControlledBody); ok {
			b.update(func() {
				b.received++
				b.unreceivedBytes -= event.WireLength
			})
		}
	case *stats.End:
		logHiddenCause(ctx, event.Error)
	}
}

// logHiddenCause logs the cause of a method's internal error, which its client does not get.
func logHiddenCause(ctx context.Context, err error) {
	e, _ := errors.AsType[*status.Error](err)
	if e == nil || e.Code != status.Internal || e.Unwrap() == nil {
		return
	}
	if log := httpchain.LoggerOf(ctx); log != nil {
		method, _ := grpc.Method(ctx)
		log.ErrorContext(tracedetail.AsCause(ctx), "request failed", "method", method, "err", err)
	}
}
