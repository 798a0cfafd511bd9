package httpchain

import "context"

type hostContextKey struct{}

// WithHostContext marks ctx as the context with which an application has passed a request to its embedded node.
func WithHostContext(ctx context.Context) context.Context {
	return context.WithValue(ctx, hostContextKey{}, ctx)
}

// HostContext returns the context that WithHostContext has marked, without the values that the gateway has added since. It returns an
// empty context for any other request.
func HostContext(ctx context.Context) context.Context {
	if host, ok := ctx.Value(hostContextKey{}).(context.Context); ok {
		return host
	}
	return context.Background()
}
