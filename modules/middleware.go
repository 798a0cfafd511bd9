package modules

import (
	"net/http"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/go-kit/kit/endpoint"

	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
)

// Middleware is the middleware that a program puts around its modules. The first entry of each list is the outermost, and all entries are
// outside a module's own middleware. Middleware acts the same in one process and on several nodes. A middleware that sets a context must
// derive the new context from the context that it received.
//
// docs/reference/middleware.md says what is never wrapped, how errors reach the caller, and what each watermill middleware does.
type Middleware struct {
	// Calls is the middleware around every method handler. It runs on the node that serves the call.
	Calls []endpoint.Middleware
	// Events is the middleware around every event handler. It runs outside the handler's transaction.
	Events []message.HandlerMiddleware
	// Routes is the HTTP middleware around every HTTP handler of a module, including the handlers given to [Handler]. It runs after
	// authentication.
	Routes []func(http.Handler) http.Handler
}

// Wrap returns copies of the modules with the middleware added. cmd.Program does this for all of its modules. Call Wrap yourself in
// tests, or to wrap only some modules.
//
// Wrap skips the built-in modules gateway and registry.
func (w Middleware) Wrap(all ...Module) []Module {
	var wrapped []Module
	for _, m := range kernel.Middleware(w).Wrap(kernel.OpenAll(all...)...) {
		wrapped = append(wrapped, seal(m))
	}
	return wrapped
}

// CallMiddleware adds middleware around the module's methods. Pass an endpoint.Middleware, a slice of them, or a constructor that returns
// either. The first middleware is the outermost. A constructor can take whatever the module's other constructors can.
func CallMiddleware(middleware any) Option {
	return adding(wiring.Contribute(kernel.CallMiddleware, kernel.MiddlewareConstructor[endpoint.Middleware](middleware)))
}

// EventMiddleware adds middleware around the functions of [On] and [Job]. Pass a message.HandlerMiddleware, a slice of them, or a
// constructor that returns either. The first middleware is the outermost.
//
// The middleware runs outside the handler's transaction, and each attempt has its own transaction. So a retrying middleware is safe,
// and a throttling middleware does not block the database's writer. The cost is one more read for each event, and that a middleware
// cannot write in the handler's transaction.
func EventMiddleware(middleware any) Option {
	return adding(wiring.Contribute(kernel.EventMiddleware, kernel.MiddlewareConstructor[message.HandlerMiddleware](middleware)))
}

// RouteMiddleware adds middleware around the module's [Routes] and its [Handler]. Pass a func(http.Handler) http.Handler, a slice of
// them, or a constructor that returns either. The first middleware is the outermost. A constructor runs once for the routes and once for
// the handler, and can take what they can.
//
// While a tenant's stream is open, the middleware gets a copy of its request every 3 s. A refusal ends the stream; see web.IsRecheck.
func RouteMiddleware(middleware any) Option {
	part := wiring.Contribute(kernel.RouteMiddleware, kernel.MiddlewareConstructor[func(http.Handler) http.Handler](middleware))
	return func(m kernel.Module) kernel.Module {
		m.RouteMiddleware = wiring.List(m.RouteMiddleware, part)
		if m.HTTP == nil { // a later Handler adds the middleware
			return m
		}
		return add(m, part)
	}
}
