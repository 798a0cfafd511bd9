// Package clients gives a module's client to those who ask for any interface of its contract, and finds methods that it does not bind.
package clients

import (
	"log/slog"
	"reflect"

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
	own := c.ClientType()
	return own != nil && own.PkgPath() == t.PkgPath()
}

// CanProvide reports whether t is the client's type, or an interface of the contract that one of the clients implements.
func (c Constructors) CanProvide(t reflect.Type) bool {
	if own := c.ClientType(); own == nil || own == t {
		return own != nil
	}
	return c.IsContractInterface(t) && (c.ClientType().Implements(t) || c.NewClient(t, idleLink()).IsValid())
}

// NewClient returns the first of the two clients that is a t, bound to a link. The result is invalid if neither is.
func (c Constructors) NewClient(t reflect.Type, l rpc.Link) reflect.Value {
	for _, constructor := range []any{c.Client, c.Base} {
		if client := call(constructor, l); is(client, t) {
			return client.Convert(t)
		}
	}
	return reflect.Value{}
}

// Provide gives a scope that has the client another interface, for which Has is true.
func (c Constructors) Provide(t reflect.Type) fx.Option {
	signature := reflect.FuncOf([]reflect.Type{c.ClientType(), linkType}, []reflect.Type{t}, false)
	return fx.Provide(fx.Private, reflect.MakeFunc(signature, func(in []reflect.Value) []reflect.Value {
		if client := reflect.ValueOf(in[0].Interface()); is(client, t) {
			return []reflect.Value{client.Convert(t)}
		}
		return []reflect.Value{call(c.Base, in[1].Interface().(rpc.Link)).Convert(t)}
	}).Interface())
}

func is(v reflect.Value, t reflect.Type) bool { return v.IsValid() && v.Type().AssignableTo(t) }

// call runs a constructor that takes only a link. The result is invalid for any other, and for one that fails.
func call(constructor any, l rpc.Link) reflect.Value {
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

// idleLink leads to no handler and to no node's metrics. A client on it is only for looking at.
func idleLink() rpc.Link {
	d, err := rpc.New(rpc.Params{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	if err != nil {
		panic(err) // the registry is empty, and all else is constant
	}
	return d.For("")
}
