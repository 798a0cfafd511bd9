// Package clients gives a module's client to those who ask for any interface of its contract, and finds methods that it does not bind.
package clients

import (
	"context"
	"log/slog"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/fx"

	"holon/modules/internal/wiring"
	"holon/transport/rpc"
)

// Constructors are a module's Client and BaseClient. Both may be nil.
type Constructors struct{ Client, Base any }

var linkType = reflect.TypeFor[rpc.Link]()

// ClientType returns what Client provides, or nil.
func (c Constructors) ClientType() reflect.Type {
	if provides := wiring.Inspect(fx.Provide(c.Client)).Provides; len(provides) > 0 {
		return provides[0].Type
	}
	return nil
}

// IsContractInterface reports whether t is an interface from the package of the client's type.
func (c Constructors) IsContractInterface(t reflect.Type) bool {
	if t == nil || t.Kind() != reflect.Interface || t.PkgPath() == "" {
		return false
	}
	clientType := c.ClientType()
	return clientType != nil && clientType.PkgPath() == t.PkgPath()
}

// CanProvide reports whether t is the client's type, or an interface of the contract that one of the clients implements.
func (c Constructors) CanProvide(t reflect.Type) bool {
	if clientType := c.ClientType(); clientType == nil || clientType == t {
		return clientType != nil
	}
	return c.IsContractInterface(t) && (c.ClientType().Implements(t) || c.NewClient(t, disconnectedLink()).IsValid())
}

// NewClient returns the first of the two clients that is a t, bound to a link. The result is invalid if neither is.
func (c Constructors) NewClient(t reflect.Type, l rpc.Link) reflect.Value {
	for _, constructor := range []any{c.Client, c.Base} {
		if client := construct(constructor, l); isAssignable(client, t) {
			return client.Convert(t)
		}
	}
	return reflect.Value{}
}

// Provide gives a scope that has the client another interface, for which Has is true.
func (c Constructors) Provide(t reflect.Type) fx.Option {
	signature := reflect.FuncOf([]reflect.Type{c.ClientType(), linkType}, []reflect.Type{t}, false)
	return fx.Provide(fx.Private, reflect.MakeFunc(signature, func(in []reflect.Value) []reflect.Value {
		if client := reflect.ValueOf(in[0].Interface()); isAssignable(client, t) {
			return []reflect.Value{client.Convert(t)}
		}
		return []reflect.Value{construct(c.Base, in[1].Interface().(rpc.Link)).Convert(t)}
	}).Interface())
}

func isAssignable(v reflect.Value, t reflect.Type) bool {
	return v.IsValid() && v.Type().AssignableTo(t)
}

// construct runs a constructor that takes only a link. The result is invalid for any other, and for one that fails.
func construct(constructor any, l rpc.Link) reflect.Value {
	f := reflect.ValueOf(constructor)
	if f.Kind() != reflect.Func || f.Type().NumIn() != 1 || f.Type().In(0) != linkType || f.Type().NumOut() == 0 {
		return reflect.Value{}
	}
	out := f.Call([]reflect.Value{reflect.ValueOf(l)})
	if _, failed := out[len(out)-1].Interface().(error); failed {
		return reflect.Value{}
	}
	return reflect.ValueOf(out[0].Interface())
}

// disconnectedLink leads to no handler and to no node's metrics. A client on it is only for looking at.
func disconnectedLink() rpc.Link {
	d, err := rpc.New(rpc.Params{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	if err != nil {
		panic(err) // the registry is empty, and all else is constant
	}
	return d.For("")
}

// UnboundMethods returns the methods of a hand-written client that would call a nil function, because an rpc.Bind was forgotten.
//
// A nil field alone proves nothing: a client may bind late, or have an optional hook. So a method that has the type of a nil field is
// called once, with a cancelled context and on a link that leads nowhere. The methods of other clients are never called.
func (c Constructors) UnboundMethods() (methods []string) {
	client := construct(c.Client, disconnectedLink())
	nilTypes := nilFunctionTypes(client, maxSearchDepth)
	if nilTypes == nil {
		return nil
	}
	for m, method := range client.Methods() {
		if slices.ContainsFunc(nilTypes, method.Type().ConvertibleTo) && dereferencesNil(method) {
			methods = append(methods, m.Name)
		}
	}
	return methods
}

// maxSearchDepth is how many pointers and structs deep a client's functions are looked for. It also ends cycles.
const maxSearchDepth = 6

// nilFunctionTypes returns the types of the nil functions in a value.
func nilFunctionTypes(v reflect.Value, depth int) (types []reflect.Type) {
	switch {
	case depth < 0:
	case v.Kind() == reflect.Func && v.IsNil():
		return []reflect.Type{v.Type()}
	case v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface:
		return nilFunctionTypes(v.Elem(), depth-1)
	case v.Kind() == reflect.Struct && v.Type() != linkType:
		for _, field := range v.Fields() {
			types = append(types, nilFunctionTypes(field, depth-1)...)
		}
	}
	return types
}

func dereferencesNil(method reflect.Value) (panicked bool) {
	t := method.Type()
	if t.NumIn() == 0 || t.In(0) != reflect.TypeFor[context.Context]() || t.IsVariadic() {
		return false
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	args := []reflect.Value{reflect.ValueOf(ctx)}
	for i := 1; i < t.NumIn(); i++ {
		args = append(args, reflect.Zero(t.In(i)))
	}
	defer func() {
		err, isRuntimeError := recover().(runtime.Error)
		panicked = isRuntimeError && strings.Contains(err.Error(), "nil pointer")
	}()
	method.Call(args)
	return false
}
