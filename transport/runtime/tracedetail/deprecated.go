package tracedetail

import (
	"context"
	"net/http"
)

type requestKey struct{}

// AsRequest marks the context of a request that does not descend from an HTTP server's context, such as a call from another node.
//
// Deprecated: holon no longer reads the mark. Remove the call.
func AsRequest(ctx context.Context) context.Context {
	return context.WithValue(ctx, requestKey{}, true)
}

// IsRequest reports whether ctx comes from an HTTP server or from AsRequest.
//
// Deprecated: holon no longer marks its own contexts. Use a context value of your own.
func IsRequest(ctx context.Context) bool {
	return ctx.Value(http.ServerContextKey) != nil || ctx.Value(requestKey{}) != nil
}
