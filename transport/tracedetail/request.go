package tracedetail

import (
	"context"
	"net/http"
)

type remoteCallKey struct{}

// AsRemoteCall marks the context of a call that continues a trace of another node, for [IsRequest].
func AsRemoteCall(ctx context.Context) context.Context {
	return context.WithValue(ctx, remoteCallKey{}, true)
}

// IsRequest reports whether ctx belongs to an HTTP request or to a call from another node. A span in ctx would not show that, because any code can
// start one.
func IsRequest(ctx context.Context) bool {
	return ctx.Value(http.ServerContextKey) != nil || ctx.Value(remoteCallKey{}) != nil
}
