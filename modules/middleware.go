package modules

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/go-kit/kit/endpoint"
	"go.uber.org/fx"

	"holon/transport/adapter"
	"holon/transport/rpc"
	"holon/transport/web"
)

// Middleware is the middleware that a program puts around its modules. The first entry of each list is the outermost, and all entries are
// outside a module's own middleware. Middleware acts the same in one process and on several nodes. A middleware that sets a context must
// derive the new context from the context that it received.
//
// holon builds the chains when a module starts: one for each method, one for each subscriber, and one for the module's routes. State such
// as a rate limiter belongs to one process. "holon restart" resets the state of a module's own middleware, but not the state of the
// program's middleware.
//
// # What is never wrapped
//
// A rate limiter must not be able to stop the cluster, so no middleware wraps:
//   - the modules gateway and registry, including /health, /docs and the routes to other services;
//   - methods with the option //holon:nomiddleware. The checks of access tokens and API keys depend on four such methods: user.keys,
//     user.list_revocations, user.check_api_key and user.gone;
//   - the messages between nodes: batches of events, status reports and drain requests;
//   - the health checks of a handler module.
//
// The method user.get is wrapped. While a middleware refuses user.get, the gateway does not learn that an admin was demoted.
//
// To wrap the whole public port, before routing and authentication, use gatewayfx.Options.Middleware.
//
// # Calls
//
// Call middleware runs once for each call, on the node that serves the method, after holon has checked the caller. The request and the
// response have the contract's types. [rpc.CallOf] returns the method and the calling module, and contract.PrincipalOf returns the user.
// [rpc.HandleEndpoint] serves a method with an existing go-kit endpoint.
//
// The result of a middleware or an endpoint reaches the caller as follows:
//   - An error from status.New arrives unchanged.
//   - The error of a go-kit rate limiter becomes 429 rate_limited, and the error of an open circuit breaker becomes 503 circuit_open.
//   - An error with a method StatusCode, such as the error of go-kit's auth/basic, gets the code of that HTTP status.
//   - An endpoint.Failer that has failed yields its error, if that error is from status.New.
//   - Any other error, a nil response, a response of the wrong type or a panic becomes 500. The log of the serving node has the cause.
//
// A middleware's error gets a code by the second or third rule only if the method's handler has not run, because 429 and 503 promise that
// nothing was done.
//
// # Events
//
// Event middleware wraps the handling of one event, outside the event's transaction. Each call of the next handler is a whole attempt:
// the preparation, if there is one, and a new transaction. An event therefore has at most one effect, whatever the middleware does. An
// event that has had its effect does not reach the middleware again.
//
// The message's UUID is the event's ID, and its Payload is the event's JSON. The metadata "type" is the topic, and "subject" is the event
// key. message.HandlerNameFromCtx returns the subscriber. The handler gets the payload and the context values that the middleware passes
// on.
//
// A middleware that returns nil without calling the next handler drops the event for good. holon does not publish the messages that a
// middleware returns, and treats them as an error of the event. After the commit, any error or panic is only logged, and the event stays
// handled. A call of the next handler fails once the middleware has returned.
//
// watermill's middleware has these effects:
//   - Retry: a failed attempt is rolled back before the next attempt. All these attempts count as one attempt of the setting
//     delivery.retry. If Timeout is inside Retry, set ResetContextOnRetry.
//   - Timeout ends the context of the preparation and the handler, and the failure counts as an attempt. The failure does not count if
//     the event still waits for the database, or has waited there for more than half of the limit. The event is then delivered again.
//     Timeout cannot extend holon's own time limits.
//   - Throttle waits without holding the database. Throttle ignores its context, so a long queue delays the module's stop.
//   - CircuitBreaker: while the breaker is open, events wait and use no attempts.
//   - Recoverer lets outer middleware see a panic as an error. holon recovers from a panic without Recoverer too.
//   - IgnoreErrors and PoisonQueue: the attempt is rolled back, and the event counts as handled. They cannot drop an event that failed
//     with status.Unavailable or status.StorageFull. Such an event is delivered again, so use PoisonQueueWithFilter to keep it out of the
//     poison queue.
//   - InstantAck and Duplicator have no effect, because holon acknowledges after the commit, and commits once.
//   - CorrelationID has no effect. Events carry "traceparent" and "cause" instead.
//   - Deduplicator loses events, so do not use it. It mistakes the retry of a failed event for a duplicate.
//
// # Routes
//
// Route middleware runs after the gateway's limits on URLs and headers, the CORS preflight, authentication and rate limits, and before
// the body is read. It sees no request that these steps refuse, or that matches no route. On a route that needs a signed-in user,
// contract.PrincipalOf(r.Context()) returns that user.
//
// Typed routes run on the gateway's node, so a module's own route middleware belongs in its [web.Surface]. The Surface's constructor may
// take the module's settings, the logger and the prometheus.Registerer. A handler module wraps its handler itself, in the constructor
// HTTP.Handler. Around a handler module, the program's middleware runs on the module's node, and sees the path after HTTP.Strip.
//
// Flushing, streams and WebSocket upgrades work even if a middleware wraps the ResponseWriter and hides those methods. A middleware that
// holds back the whole response, such as http.TimeoutHandler, cannot stream, and must skip the routes that do.
type Middleware struct {
	// Calls is the middleware around every method handler. It runs on the node that serves the call.
	Calls []endpoint.Middleware
	// Events is the middleware around every event handler. It runs outside the handler's transaction.
	Events []message.HandlerMiddleware
	// Routes is the HTTP middleware around every HTTP handler of a module, including the handlers given to [FromHTTP]. It runs after
	// authentication.
	Routes []func(http.Handler) http.Handler
}

// Wrap returns copies of the modules with the middleware added. cmd.Program does this for all of its modules. Call Wrap yourself in
// tests, or to wrap only some modules.
//
// Wrap skips the built-in modules gateway and registry.
func (w Middleware) Wrap(all ...Module) []Module {
	out := slices.Clone(all)
	for i, m := range out {
		if m.Name != gatewayModule && m.Name != "registry" {
			out[i].programMiddleware = Middleware{
				Calls:  slices.Concat(w.Calls, m.programMiddleware.Calls),
				Events: slices.Concat(w.Events, m.programMiddleware.Events),
				Routes: slices.Concat(w.Routes, m.programMiddleware.Routes),
			}
		}
	}
	return out
}

// CallMiddleware, as an option in Module.Offer, adds middleware around the module's method handlers. The constructor returns
// []endpoint.Middleware, whose first entry is the outermost. The constructor can take whatever the module's other constructors can.
// A module can use CallMiddleware only once. [Middleware] describes how the middleware runs.
func CallMiddleware(constructor any) fx.Option {
	return provideMiddleware[endpoint.Middleware]("CallMiddleware", constructor)
}

// EventMiddleware, as an option in Module.Offer, adds middleware around the event handlers of the module's [Subscriptions]. The
// constructor returns []message.HandlerMiddleware, whose first entry is the outermost. A module can use EventMiddleware only once.
// [Middleware] describes the effect of each watermill middleware.
//
// The middleware runs outside the handler's transaction, and each attempt has its own transaction. So a retrying middleware is safe,
// and a throttling middleware does not block the database's writer. The cost is one more read for each event, and that a middleware
// cannot write in the handler's transaction.
func EventMiddleware(constructor any) fx.Option {
	return provideMiddleware[message.HandlerMiddleware]("EventMiddleware", constructor)
}

// provideMiddleware provides the constructor's list of middleware as a named value. The name distinguishes it from other lists of the
// same type that the module provides for its own use.
func provideMiddleware[M any](option string, constructor any) fx.Option {
	if isNil(constructor) {
		return fx.Options()
	}
	want := reflect.TypeFor[[]M]()
	if t := reflect.TypeOf(constructor); t.Kind() != reflect.Func || t.NumOut() == 0 || t.Out(0) != want {
		return fx.Error(fmt.Errorf("modules.%s takes a constructor such as func() %s, not a %T", option, want, constructor))
	}
	const tag = `name:"middleware"`
	return fx.Options(
		fx.Provide(fx.Annotate(constructor, fx.ResultTags(tag)), fx.Private),
		// Require the middleware list here, so that fx reports a missing dependency of its constructor. Everywhere else the list is
		// optional, and fx would silently omit it.
		fx.Invoke(fx.Annotate(func([]M) {}, fx.ParamTags(tag))),
	)
}

// moduleMiddleware is the fx parameter that collects all middleware for one module: the program's and the module's own.
type moduleMiddleware struct {
	fx.In

	Name      enclosingModuleName
	Placement Placement
	Calls     []endpoint.Middleware       `name:"middleware" optional:"true"`
	Events    []message.HandlerMiddleware `name:"middleware" optional:"true"`
}

func (mw moduleMiddleware) programMiddleware() Middleware {
	m, _ := findModule(mw.Placement.All, string(mw.Name)) // a part that belongs to no module has no middleware
	return m.programMiddleware
}

func (mw moduleMiddleware) wrapMethods(handlers []rpc.Handler) ([]rpc.Handler, error) {
	all, err := joinMiddleware(mw.Name, mw.programMiddleware().Calls, mw.Calls)
	out := make([]rpc.Handler, len(handlers))
	for i, h := range handlers {
		out[i] = h.Wrap(all...)
	}
	return out, err
}

func (mw moduleMiddleware) eventMiddleware() ([]message.HandlerMiddleware, error) {
	return joinMiddleware(mw.Name, mw.programMiddleware().Events, mw.Events)
}

func (mw moduleMiddleware) wrapHTTPRoutes(s web.Surface) (_ web.Surface, err error) {
	s.Middleware, err = joinMiddleware(mw.Name, mw.programMiddleware().Routes, s.Middleware)
	return s, err
}

func (mw moduleMiddleware) wrapHandler(h http.Handler) (http.Handler, error) {
	all, err := joinMiddleware(mw.Name, mw.programMiddleware().Routes, nil)
	return adapter.Wrap(h, all...), err
}

// joinMiddleware returns the program's middleware followed by the module's own. It fails if an entry is nil.
func joinMiddleware[M ~func(H) H, H any](module enclosingModuleName, program, own []M) ([]M, error) {
	all := slices.Concat(program, own)
	if slices.ContainsFunc(all, func(m M) bool { return m == nil }) {
		return nil, fmt.Errorf("module %q: a %s in the program's list or in the module's own is nil: leave it out", module, reflect.TypeFor[M]())
	}
	return all, nil
}
