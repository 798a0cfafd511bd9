package adapter

import (
	"context"
	"errors"
	_ "unsafe" // for go:linkname

	"google.golang.org/grpc"
	"google.golang.org/grpc/stats"

	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/tracedetail"
	"holon/transport/status"
)

// addGlobalServerOptions adds options to every grpc.Server that is created afterwards. grpc-go keeps it internal, but has promised never
// to change it, because its released observability module uses it.
//
// No public API can replace it. A module creates its server itself, and may hide it in a mux.
//
//go:linkname addGlobalServerOptions google.golang.org/grpc/internal.AddGlobalServerOptions
var addGlobalServerOptions any

func init() {
	add := addGlobalServerOptions.(func(...grpc.ServerOption))
	add(grpc.StatsHandler(grpcObserver{}))
}

// grpcObserver is a stats handler of every grpc.Server in the program. It logs why a method has failed, and ignores the calls that have
// not come through an Adapter.
type grpcObserver struct{}

func (grpcObserver) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

func (grpcObserver) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context { return ctx }

func (grpcObserver) HandleConn(context.Context, stats.ConnStats) {}

func (grpcObserver) HandleRPC(ctx context.Context, event stats.RPCStats) {
	if end, ok := event.(*stats.End); ok {
		logHiddenCause(ctx, end.Error)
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
