package tracedetail

import (
	"context"
	"net/http"
)

type requestKey struct{}

// AsRequest marks the context of a request that does not descend from an HTTP server's context, such as a call from another node.
func AsRequest(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestKey{}, true)
}

// IsRequest reports whether ctx comes from an HTTP server or from AsRequest. A span in ctx would not show that it serves a request, because
// any code can start one.
func IsRequest(ctx context.Context) bool {
	return ctx.Value(http.ServerContextKey) != nil || ctx.Value(requestKey{}) != nil
}
