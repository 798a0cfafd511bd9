package clients

import (
	"context"
	"reflect"
	"runtime"
	"slices"
	"strings"
)

// UnboundMethods returns the methods of a hand-written client that would call a nil function, because an rpc.Bind was forgotten.
//
// A nil field alone proves nothing: a client may bind late, or have an optional hook. So a method that has the type of a nil field is
// called once, with a cancelled context and on a link that leads nowhere. The methods of other clients are never called.
func (c Constructors) UnboundMethods() (methods []string) {
	client := call(c.Client, idleLink())
	unset := nilFunctions(client, maxDepth)
	if unset == nil {
		return nil
	}
	for m, method := range client.Methods() {
		if slices.ContainsFunc(unset, method.Type().ConvertibleTo) && dereferencesNil(method) {
			methods = append(methods, m.Name)
		}
	}
	return methods
}

// maxDepth is how many pointers and structs deep a client's functions are looked for. It also ends cycles.
const maxDepth = 6

// nilFunctions returns the types of the nil functions in a value.
func nilFunctions(v reflect.Value, depth int) (types []reflect.Type) {
	switch {
	case depth < 0:
	case v.Kind() == reflect.Func && v.IsNil():
		return []reflect.Type{v.Type()}
	case v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface:
		return nilFunctions(v.Elem(), depth-1)
	case v.Kind() == reflect.Struct && v.Type() != linkType:
		for _, field := range v.Fields() {
			types = append(types, nilFunctions(field, depth-1)...)
		}
	}
	return types
}

func dereferencesNil(method reflect.Value) (does bool) {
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
		err, is := recover().(runtime.Error)
		does = is && strings.Contains(err.Error(), "nil pointer")
	}()
	method.Call(args)
	return false
}
