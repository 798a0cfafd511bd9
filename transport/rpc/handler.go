package rpc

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
	"holon/transport/status"
)

// Handler is a method together with the function that answers it.
type Handler struct {
	info    contract.Info
	install func(*Dispatcher) error
	// wrap is nil for a handler that takes no middleware.
	wrap func([]endpoint.Middleware) Handler
}

// Handle returns the handler that serves a method with fn.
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

// Info returns the description of the method handled.
func (h Handler) Info() contract.Info { return h.info }

// Call says which method is called, and by which module.
type Call struct {
	Method string
	Caller contract.Caller
}

// CallOf returns the call that a middleware or an endpoint is serving. Other handlers get no reliable result.
func CallOf(ctx context.Context) Call {
	if s, ok := ctx.Value(callKey{}).(*callState); ok {
		return s.Call
	}
	return Call{}
}

type callKey struct{}

// callState is one call on its way through middleware.
type callState struct {
	Call

	// reachedHandler is set when the call reaches the handler.
	reachedHandler atomic.Bool
}

// HandleEndpoint ties a method to a go-kit endpoint. As in go-kit's own transports, decode makes the endpoint's request and encode makes
// the reply from its response. A response that is an endpoint.Failer and has failed becomes the call's error. A response of another type
// than Out is an Internal error.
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

// Wrap returns the handler inside middleware, of which the first is the outermost. Modules do not call it: they use modules.CallMiddleware.
func (h Handler) Wrap(middleware ...endpoint.Middleware) Handler {
	if len(middleware) == 0 || h.wrap == nil {
		return h
	}
	return h.wrap(middleware)
}

// WithoutMiddleware returns a handler that no middleware wraps, for a method that must answer even when a limiter refuses all others.
func (h Handler) WithoutMiddleware() Handler {
	h.wrap = nil
	return h
}

// chainMiddleware builds the chain of middleware around a method's function, once.
func chainMiddleware[Req, Resp any](method string, fn handlerFunc[Req, Resp], middleware []endpoint.Middleware) handlerFunc[Req, Resp] {
	next := endpoint.Endpoint(func(ctx context.Context, request any) (any, error) {
		req, ok := request.(Req)
		if !ok {
			return nil, wrongTypeError[Req]("a middleware of "+method+" passed on", request)
		}
		if s, ok := ctx.Value(callKey{}).(*callState); ok {
			s.reachedHandler.Store(true)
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
				err = withStatusCode(err) // not a handler's error: 429 and 503 promise that nothing was done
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

// Errors that are known by their text: x/time/rate has no value for its error, and holon does not import the three libraries of
// go-kit's circuitbreaker package.
var (
	rateWaitErrorPrefix = "rate: Wait("
	circuitOpenTexts    = []string{
		"circuit breaker is open", "too many requests", // gobreaker
		"hystrix: circuit open", "hystrix: max concurrency",
		"circuit open", // handy
	}
)

// statusCoder is how go-kit's errors name an HTTP status.
type statusCoder interface {
	error
	StatusCode() int
}

// withStatusCode gives the errors of go-kit's stock middleware a code of the closed set. It returns other errors as they are.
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
