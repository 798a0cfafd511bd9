// Package clients creates a module's client as any interface of the module's contract, and finds the methods that a hand-written client
// forgot to bind.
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

	"holon/modules/runtime/kernel/wiring"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
)

// Constructor holds the function that creates a module's client, which modules.Serve gets. It may be nil.
type Constructor struct{ Func any }

var linkType = reflect.TypeFor[rpc.Link]()

// ClientType returns the type that the constructor provides, or nil if it provides none.
func (c Constructor) ClientType() reflect.Type {
	if provides := wiring.InspectOptions(wiring.Provide(c.Func)).Provides; len(provides) > 0 {
		return provides[0].Type
	}
	return nil
}

// IsContractInterface reports whether t is an interface of the module's contract. That is the case if t is declared in the same
// package as the type of the module's client.
func (c Constructor) IsContractInterface(t reflect.Type) bool {
	if t == nil || t.Kind() != reflect.Interface || t.PkgPath() == "" {
		return false
	}
	clientType := c.ClientType()
	return clientType != nil && clientType.PkgPath() == t.PkgPath()
}

// CanCreateClient reports whether a client of type t can be created for the module. That is true for the client's own type. It is also
// true for each interface of the module's contract that the constructor's result implements.
func (c Constructor) CanCreateClient(t reflect.Type) bool {
	if clientType := c.ClientType(); clientType == nil || clientType == t {
		return clientType != nil
	}
	return c.IsContractInterface(t) && (c.ClientType().Implements(t) || c.NewClient(t, dummyRPCLink()).IsValid())
}

// NewClient returns a client of type t that calls over l, or the zero reflect.Value if the client is not assignable to t.
func (c Constructor) NewClient(t reflect.Type, l rpc.Link) reflect.Value {
	client := callConstructor(c.Func, l)
	if !client.IsValid() || !client.Type().AssignableTo(t) {
		return reflect.Value{}
	}
	return client.Convert(t)
}

// Provide returns an fx option that provides the module's client as the interface t. The option is private to the fx module that uses
// it, which must already have the client. CanCreateClient(t) must be true.
func (c Constructor) Provide(t reflect.Type) fx.Option {
	signature := reflect.FuncOf([]reflect.Type{c.ClientType()}, []reflect.Type{t}, false)
	return wiring.Provide(reflect.MakeFunc(signature, func(in []reflect.Value) []reflect.Value {
		return []reflect.Value{reflect.ValueOf(in[0].Interface()).Convert(t)}
	}).Interface())
}

// callConstructor calls a constructor whose only parameter is an rpc.Link. It returns the zero reflect.Value if the constructor has
// another signature or returns an error.
func callConstructor(constructor any, l rpc.Link) reflect.Value {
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

// dummyRPCLink returns a dummy connection, for creating a client that is only inspected. Calls over it reach no handler and record
// no metrics on the node.
func dummyRPCLink() rpc.Link {
	d, err := dispatch.New(dispatch.Params{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	if err != nil {
		panic(err) // cannot happen: the registry is empty, and the other parameters are constant
	}
	return d.For("")
}

// UnboundMethods finds the methods of a hand-written client that would panic because its constructor forgot an rpc.Bind. It returns
// their names.
//
// A missing rpc.Bind leaves a function field nil. But a nil field may also be intended: the client may bind it later, or it may be an
// optional hook. So each method with the same type as a nil field is tried once, with a cancelled context and a dummy connection. If
// the client has no nil function field, no method is called.
func (c Constructor) UnboundMethods() (methods []string) {
	client := callConstructor(c.Func, dummyRPCLink())
	nilTypes := nilFunctionTypes(client, maxSearchDepth)
	if nilTypes == nil {
		return nil
	}
	for m, method := range client.Methods() {
		if slices.ContainsFunc(nilTypes, method.Type().ConvertibleTo) && panicsWithNilDereference(method) {
			methods = append(methods, m.Name)
		}
	}
	return methods
}

// maxSearchDepth is how many levels of pointers and structs nilFunctionTypes follows. The limit also ends cycles.
const maxSearchDepth = 6

// nilFunctionTypes returns the types of the nil functions that v contains, down to the given depth.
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

// panicsWithNilDereference calls a method with a cancelled context and zero arguments, and reports whether it panics with a nil
// dereference. It does not call a method that is variadic or whose first parameter is not a context.
func panicsWithNilDereference(method reflect.Value) (panicked bool) {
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
