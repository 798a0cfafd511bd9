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

// Middleware is the middleware that a program puts around its modules. The first entry of each list is the outermost, and all entries
// are outside a module's own middleware. docs/modules.md describes where each kind runs.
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
// Wrap skips the built-in modules gateway and registry. Health checks, leases and routing must keep working even while a rate limiter
// rejects requests.
//
// Route middleware runs after authentication, so it sees neither refused requests nor the gateway's routes to other services.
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
// []endpoint.Middleware, whose first entry is the outermost.
func CallMiddleware(constructor any) fx.Option {
	return provideMiddleware[endpoint.Middleware]("CallMiddleware", constructor)
}

// EventMiddleware, as an option in Module.Offer, adds middleware around the event handlers of the module's [Subscriptions]. The
// constructor returns []message.HandlerMiddleware, whose first entry is the outermost.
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
