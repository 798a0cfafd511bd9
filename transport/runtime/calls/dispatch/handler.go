package dispatch

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/go-kit/kit/endpoint"
	"github.com/go-kit/kit/ratelimit"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/status"
)

// Handler pairs a method with the function that serves it. Dispatcher.Register installs it.
type Handler struct {
	info    contract.Info
	install func(*Dispatcher) error
	// wrap returns the handler with middleware around it. It is nil after WithoutMiddleware.
	wrap func([]endpoint.Middleware) Handler
}

// Handle returns a Handler that serves the method m with fn.
func Handle[Req, Resp any](m contract.Method[Req, Resp], fn func(context.Context, Req) (Resp, error)) Handler {
	return newHandler(m, false, fn)
}

func newHandler[Req, Resp any](m contract.Method[Req, Resp], needsCallInfo bool, fn handlerFunc[Req, Resp]) Handler {
	wrap := func(middleware []endpoint.Middleware) Handler {
		return newHandler(m, true, chainMiddleware(m.Name, fn, middleware))
	}
	return Handler{info: m.Info(), wrap: wrap, install: func(d *Dispatcher) error {
		s, err := findOrAddSlot(d, m)
		switch {
		case err != nil:
			return err
		case s.registered != nil:
			return fmt.Errorf("method %q has a handler already", m.Name)
		}
		s.needsCallInfo.Store(needsCallInfo)
		s.register(fn)
		return nil
	}}
}

// Info returns the description of the handler's method.
func (h Handler) Info() contract.Info { return h.info }

// Call names the method and the calling module of a call.
type Call struct {
	Method string
	Caller contract.Caller
}

// CallOf returns the method and the caller of the current call. It is reliable only in call middleware and in go-kit endpoints, not in
// other handlers.
func CallOf(ctx context.Context) Call {
	if s, ok := ctx.Value(callKey{}).(*callState); ok {
		return s.Call
	}
	return Call{}
}

type callKey struct{}

// callState is stored in a call's context for middleware and go-kit endpoints. It names the method and the caller, and records whether
// the handler was reached.
type callState struct {
	Call

	// reachedHandler is set when the call has passed all middleware.
	reachedHandler atomic.Bool
}

// HandleEndpoint returns a Handler that serves a method with a go-kit endpoint. rpc.HandleEndpoint has the rules.
func HandleEndpoint[Req, Resp, In, Out any](m contract.Method[Req, Resp], e endpoint.Endpoint, decode func(Req) In, encode func(Out) Resp) Handler {
	return newHandler(m, true, func(ctx context.Context, req Req) (resp Resp, _ error) {
		response, err := e(ctx, decode(req))
		if err != nil {
			return resp, withStatusCode(err)
		}
		if err := responseError(response); err != nil {
			return resp, err
		}
		out, ok := response.(Out)
		if !ok || isNil(response) {
			return resp, wrongTypeError[Out]("the endpoint of "+m.Name+" returned", response)
		}
		return encode(out), nil
	})
}

// Wrap returns the handler with middleware around it. The first middleware is the outermost. Modules use modules.CallMiddleware
// instead.
func (h Handler) Wrap(middleware ...endpoint.Middleware) Handler {
	if len(middleware) == 0 || h.wrap == nil {
		return h
	}
	return h.wrap(middleware)
}

// WithoutMiddleware returns a copy of the handler to which no middleware can be added. Use it for a method that must work even when a
// rate limiter refuses all other methods.
func (h Handler) WithoutMiddleware() Handler {
	h.wrap = nil
	return h
}

// chainMiddleware wraps fn in middleware. The chain is built once, not for each call.
func chainMiddleware[Req, Resp any](method string, fn handlerFunc[Req, Resp], middleware []endpoint.Middleware) handlerFunc[Req, Resp] {
	next := endpoint.Endpoint(func(ctx context.Context, request any) (any, error) {
		req, ok := request.(Req)
		if !ok {
			return nil, wrongTypeError[Req]("a middleware of "+method+" passed on", request)
		}
		if s, ok := ctx.Value(callKey{}).(*callState); ok {
			s.reachedHandler.Store(true)
		}
		if s := keyscope.Of(ctx); s != nil { // a middleware may repeat the handler, and each run may use the keys again
			ctx = callctx.WithKeyScope(ctx, &keyscope.Scope{
				Facts: s.Facts, Key: s.Key, Method: s.Method, Request: s.Request,
				Origin: s.Origin, ReusesKey: s.ReusesKey, CallerContract: s.CallerContract, IsBackground: s.IsBackground, IsUnmarked: s.IsUnmarked,
			})
		}
		return fn(ctx, req)
	})
	for _, m := range slices.Backward(middleware) {
		next = m(next)
	}
	return func(ctx context.Context, req Req) (resp Resp, _ error) {
		response, err := next(ctx, req)
		if err != nil {
			if s, ok := ctx.Value(callKey{}).(*callState); ok && !s.reachedHandler.Load() {
				err = withStatusCode(err) // only before the handler has run, because 429 and 503 guarantee that nothing was done
			}
			return resp, err
		}
		if resp, ok := response.(Resp); ok {
			return resp, nil
		}
		if err := responseError(response); err != nil {
			return resp, err
		}
		return resp, wrongTypeError[Resp]("a middleware of "+method+" returned", response)
	}
}

// responseError returns the error that a response carries by go-kit's convention, or nil.
func responseError(response any) error {
	if f, ok := response.(endpoint.Failer); ok && !isNil(response) {
		return f.Failed()
	}
	return nil
}

func isNil(v any) bool {
	value := reflect.ValueOf(v)
	return !value.IsValid() || value.Kind() == reflect.Pointer && value.IsNil()
}

func wrongTypeError[Want any](what string, got any) error {
	if isNil(got) {
		return fmt.Errorf("%s nil, and not a value of type %s", what, reflect.TypeFor[Want]())
	}
	return fmt.Errorf("%s a value of type %T, and not of type %s", what, got, reflect.TypeFor[Want]())
}

// These errors can only be recognized by their text. x/time/rate exports no error value, and holon does not import the three libraries
// behind go-kit's circuitbreaker package.
var (
	rateWaitErrorPrefix = "rate: Wait("
	circuitOpenTexts    = []string{
		"circuit breaker is open", "too many requests", // gobreaker
		"hystrix: circuit open", "hystrix: max concurrency",
		"circuit open", // handy
	}
)

// statusCoder is go-kit's convention for an error that has an HTTP status.
type statusCoder interface {
	error
	StatusCode() int
}

// withStatusCode converts the errors of go-kit's standard middleware to a *status.Error. It returns other errors unchanged.
func withStatusCode(err error) error {
	if _, has := errors.AsType[*status.Error](err); has {
		return err
	}
	if errors.Is(err, ratelimit.ErrLimited) || strings.HasPrefix(err.Error(), rateWaitErrorPrefix) {
		return status.New(status.Exhausted, "rate_limited", "too many calls: try again later").With(status.DetailRetryAfter, "1").WithCause(err)
	}
	if slices.Contains(circuitOpenTexts, err.Error()) {
		return status.New(status.Unavailable, "circuit_open", "a circuit breaker refuses calls for now").With(status.DetailRetryAfter, "1").WithCause(err)
	}
	if e, ok := errors.AsType[statusCoder](err); ok {
		if code := status.FromHTTP(e.StatusCode()); code != status.Internal {
			return status.New(code, "", "%s", e.Error()).WithCause(err)
		}
	}
	return err
}
