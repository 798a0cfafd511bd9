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

// Middleware is what a program puts around its modules. In each list the first is the outermost, and all are outside a module's own.
// docs/middleware.md says where each kind runs.
type Middleware struct {
	// Calls wrap each method, on the node that serves it.
	Calls []endpoint.Middleware
	// Events wrap the handling of each event, outside its transaction.
	Events []message.HandlerMiddleware
	// Routes wrap the routes of each Surface and the handler of each FromHTTP module, after authentication.
	Routes []func(http.Handler) http.Handler
}

// Wrap returns the modules inside the middleware. cmd.Program does this with all its modules; call it in tests, or to wrap only some. It
// leaves the gateway and the registry as they are: health checks, leases and routing must work while a limiter refuses requests.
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

// CallMiddleware wraps the module's Methods. The constructor returns []endpoint.Middleware, of which the first is the outermost.
func CallMiddleware(constructor any) fx.Option {
	return provideMiddleware[endpoint.Middleware]("CallMiddleware", constructor)
}

// EventMiddleware wraps the handlers of the module's Subscriptions. The constructor returns []message.HandlerMiddleware, of which the
// first is the outermost.
func EventMiddleware(constructor any) fx.Option {
	return provideMiddleware[message.HandlerMiddleware]("EventMiddleware", constructor)
}

// provideMiddleware names the list, so that a list of the same type that the module has for itself is not taken for it.
func provideMiddleware[M any](option string, constructor any) fx.Option {
	want := reflect.TypeFor[[]M]()
	if t := reflect.TypeOf(constructor); t == nil || t.Kind() != reflect.Func || t.NumOut() == 0 || t.Out(0) != want {
		return fx.Error(fmt.Errorf("modules.%s takes a constructor such as func() %s, not a %T", option, want, constructor))
	}
	const tag = `name:"middleware"`
	return fx.Options(
		fx.Provide(fx.Annotate(constructor, fx.ResultTags(tag)), fx.Private),
		// fx would leave an optional value out, without an error, if its constructor lacks an argument.
		fx.Invoke(fx.Annotate(func([]M) {}, fx.ParamTags(tag))),
	)
}

// partMiddleware is the middleware of one part: the program's and the module's own.
type partMiddleware struct {
	fx.In

	Name      partName
	Placement Placement
	Calls     []endpoint.Middleware       `name:"middleware" optional:"true"`
	Events    []message.HandlerMiddleware `name:"middleware" optional:"true"`
}

func (pm partMiddleware) programMiddleware() Middleware {
	m, _ := findModule(pm.Placement.All, string(pm.Name)) // a part that is not a module's has none
	return m.programMiddleware
}

func (pm partMiddleware) wrapMethods(handlers []rpc.Handler) ([]rpc.Handler, error) {
	all, err := joinMiddleware(pm.Name, pm.programMiddleware().Calls, pm.Calls)
	out := make([]rpc.Handler, len(handlers))
	for i, h := range handlers {
		out[i] = h.Wrap(all...)
	}
	return out, err
}

func (pm partMiddleware) eventMiddleware() ([]message.HandlerMiddleware, error) {
	return joinMiddleware(pm.Name, pm.programMiddleware().Events, pm.Events)
}

func (pm partMiddleware) wrapSurface(s web.Surface) (_ web.Surface, err error) {
	s.Middleware, err = joinMiddleware(pm.Name, pm.programMiddleware().Routes, s.Middleware)
	return s, err
}

func (pm partMiddleware) wrapHandler(h http.Handler) (http.Handler, error) {
	all, err := joinMiddleware(pm.Name, pm.programMiddleware().Routes, nil)
	return adapter.Wrap(h, all...), err
}

// joinMiddleware puts the program's middleware before the module's. It refuses nil.
func joinMiddleware[M ~func(H) H, H any](module partName, program, own []M) ([]M, error) {
	all := slices.Concat(program, own)
	if slices.ContainsFunc(all, func(m M) bool { return m == nil }) {
		return nil, fmt.Errorf("module %q: a %s in the program's list or in the module's own is nil: leave it out", module, reflect.TypeFor[M]())
	}
	return all, nil
}
