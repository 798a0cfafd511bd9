package kernel

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/go-kit/kit/endpoint"
	"go.uber.org/fx"

	"holon/modules/runtime/kernel/wiring"
	"holon/transport/rpc"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/tenancy"
)

// Middleware has the fields of modules.Middleware.
type Middleware struct {
	Calls  []endpoint.Middleware
	Events []message.HandlerMiddleware
	Routes []func(http.Handler) http.Handler
}

// These are the kinds of a module's own middleware.
var (
	CallMiddleware  = middlewareKind[endpoint.Middleware]("modules.CallMiddleware")
	EventMiddleware = middlewareKind[message.HandlerMiddleware]("modules.EventMiddleware")
	RouteMiddleware = middlewareKind[func(http.Handler) http.Handler]("modules.RouteMiddleware")
)

// MiddlewareConstructor returns a constructor of a []M for the argument of a part such as modules.RouteMiddleware. The argument may be a
// middleware, a list of them, or a constructor of either. Any other argument is returned unchanged, and middlewareKind rejects it.
func MiddlewareConstructor[M any](argument any) any {
	if wiring.IsNil(argument) {
		return nil
	}
	value := reflect.ValueOf(argument)
	if isMiddleware[M](value.Type()) {
		return func() []M { return middlewareList[M](value) }
	}
	t := value.Type()
	isConstructor := t.Kind() == reflect.Func && t.NumOut() > 0 && isMiddleware[M](t.Out(0))
	if !isConstructor || t.Out(0) == reflect.TypeFor[[]M]() {
		return argument
	}
	results := slices.Collect(t.Outs())
	results[0] = reflect.TypeFor[[]M]()
	call := value.Call
	if t.IsVariadic() {
		call = value.CallSlice
	}
	return reflect.MakeFunc(reflect.FuncOf(slices.Collect(t.Ins()), results, t.IsVariadic()), func(args []reflect.Value) []reflect.Value {
		out := call(args)
		out[0] = reflect.ValueOf(middlewareList[M](out[0]))
		return out
	}).Interface()
}

// isMiddleware reports whether t is M or a slice of M. It accepts other names for M, such as the middleware type of a router.
func isMiddleware[M any](t reflect.Type) bool {
	if t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	return t.ConvertibleTo(reflect.TypeFor[M]())
}

// middlewareList converts a value whose type isMiddleware has accepted.
func middlewareList[M any](value reflect.Value) (list []M) {
	if value.Kind() != reflect.Slice {
		return []M{value.Convert(reflect.TypeFor[M]()).Interface().(M)}
	}
	for _, element := range value.Seq2() {
		list = append(list, middlewareList[M](element)...)
	}
	return list
}

// middlewareKind provides a list of middleware as a named value. The name distinguishes it from other lists of the same type that the
// module provides for its own use.
func middlewareKind[M any](name string) *wiring.Kind {
	type requiredList struct {
		fx.In

		List []M `name:"middleware"`
	}
	return wiring.NewKind(name, concat[M], func(constructor any) fx.Option {
		want := reflect.TypeFor[[]M]()
		if t := reflect.TypeOf(constructor); t.Kind() != reflect.Func || t.NumOut() == 0 || t.Out(0) != want {
			return fx.Error(fmt.Errorf("%s takes a middleware of type %s, a slice of them, or a constructor of either, not a %T", name, want.Elem(), constructor))
		}
		// Require the middleware list here, so that fx reports a missing dependency of its constructor. Everywhere else the list is
		// optional, and fx would silently omit it.
		return wiring.List(wiring.ProvideTagged(constructor, `name:"middleware"`), wiring.Invoke(func(requiredList) {}))
	})
}

// moduleMiddleware is the fx parameter that collects all middleware for one module: the program's and the module's own.
type moduleMiddleware struct {
	fx.In

	Name      enclosingModuleName
	Owner     enclosingModule
	Placement Placement
	Calls     []endpoint.Middleware             `name:"middleware" optional:"true"`
	Events    []message.HandlerMiddleware       `name:"middleware" optional:"true"`
	Routes    []func(http.Handler) http.Handler `name:"middleware" optional:"true"`
}

func (mw moduleMiddleware) tenant() tenancy.Name { return tenantOf(mw.Placement.All, string(mw.Name)) }

func (mw moduleMiddleware) wrapMethods(handlers []rpc.Handler) ([]rpc.Handler, error) {
	all, err := joinMiddleware(mw.Name, mw.Owner.ProgramMiddleware.Calls, concat(mw.Calls, markCalls(mw.tenant())))
	out := make([]rpc.Handler, len(handlers))
	for i, h := range handlers {
		out[i] = h.Wrap(all...)
	}
	return out, err
}

func (mw moduleMiddleware) eventMiddleware() ([]message.HandlerMiddleware, error) {
	return joinMiddleware(mw.Name, mw.Owner.ProgramMiddleware.Events, mw.Events)
}

func (mw moduleMiddleware) wrapHTTPRoutes(s httpapi.Surface) (_ httpapi.Surface, err error) {
	s.Middleware, err = joinMiddleware(mw.Name, mw.Owner.ProgramMiddleware.Routes, concat(mw.Routes, markRequests(mw.tenant())))
	s.MiddlewareKeepsTenant = !mw.hasRouteMiddleware()
	return s, err
}

func (mw moduleMiddleware) wrapHandler(h http.Handler) (http.Handler, error) {
	all, err := joinMiddleware(mw.Name, mw.Owner.ProgramMiddleware.Routes, concat(mw.Routes, markRequests(mw.tenant())))
	if rule := httpapi.TenantRuleOrNil(mw.Owner.HTTP.Tenant); rule != nil {
		all = slices.Insert(all, 0, httpapi.RequireTenantRule(ProgramTenants(mw.Placement.All).Name(), rule))
	}
	return adapter.Wrap(h, mw.tenant(), !mw.hasRouteMiddleware(), all...), err
}

// hasRouteMiddleware reports whether the program or the module has put middleware around the module's routes.
func (mw moduleMiddleware) hasRouteMiddleware() bool {
	return len(mw.Owner.ProgramMiddleware.Routes) > 0 || len(mw.Routes) > 0
}

// joinMiddleware returns the program's middleware followed by the module's own. It fails if an entry is nil.
func joinMiddleware[M ~func(H) H, H any](module enclosingModuleName, program, own []M) ([]M, error) {
	all := slices.Concat(program, own)
	if slices.ContainsFunc(all, func(m M) bool { return m == nil }) {
		return nil, fmt.Errorf("module %q: a %s in the program's list or in the module's own is nil: leave it out", module, reflect.TypeFor[M]())
	}
	return all, nil
}

// Wrap returns copies of the modules with the middleware around them. It skips the built-in modules gateway and registry.
func (w Middleware) Wrap(all ...Module) []Module {
	out := slices.Clone(all)
	for i, m := range out {
		if m.Name != gatewayModule && m.Name != "registry" {
			out[i].ProgramMiddleware = Middleware{
				Calls:  slices.Concat(w.Calls, m.ProgramMiddleware.Calls),
				Events: slices.Concat(w.Events, m.ProgramMiddleware.Events),
				Routes: slices.Concat(w.Routes, m.ProgramMiddleware.Routes),
			}
		}
	}
	return out
}
