package wiring

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"go.uber.org/fx"
)

// Values are objects of one app that are handed to others.
type Values map[Key]reflect.Value

// builtInKeys are the values that each app has of its own.
var builtInKeys = []Key{KeyOf[fx.Lifecycle](), KeyOf[fx.Shutdowner](), KeyOf[fx.DotGraph]()}

// Collect provides Values with those of the keys that the app has. It leaves out names, groups and zero values.
func Collect(wanted []Key) fx.Option {
	params, read := optionalParams(wanted)
	return fx.Provide(reflect.MakeFunc(reflect.FuncOf(params, []reflect.Type{reflect.TypeFor[Values]()}, false), func(in []reflect.Value) []reflect.Value {
		return []reflect.Value{reflect.ValueOf(read(in[0]))}
	}).Interface())
}

// CollectInto is Collect for values that nothing in the app needs: an invoked function adds them to into.
func CollectInto(wanted []Key, into Values) fx.Option {
	params, read := optionalParams(wanted)
	return fx.Invoke(reflect.MakeFunc(reflect.FuncOf(params, nil, false), func(in []reflect.Value) []reflect.Value {
		maps.Copy(into, read(in[0]))
		return nil
	}).Interface())
}

// optionalParams returns the parameters of a function that takes the keys as optional, and what reads its argument.
func optionalParams(wanted []Key) (params []reflect.Type, read func(reflect.Value) Values) {
	var requested []Key
	fields := []reflect.StructField{{Name: "In", Type: reflect.TypeFor[fx.In](), Anonymous: true}}
	for _, k := range wanted {
		if k.Name == "" && k.Group == "" && !slices.Contains(builtInKeys, k) && !slices.Contains(requested, k) {
			requested = append(requested, k)
			fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", len(fields)), Type: k.Type, Tag: `optional:"true"`})
		}
	}
	return []reflect.Type{reflect.StructOf(fields)}, func(in reflect.Value) Values {
		values := make(Values, len(requested))
		for i, k := range requested {
			if v := in.Field(i + 1); !v.IsZero() {
				values[k] = v
			}
		}
		return values
	}
}

// Set adds a value under the type T, or replaces it.
func Set[T any](values Values, value T) { values[KeyOf[T]()] = reflect.ValueOf(&value).Elem() }

// Get returns the value of the type T, and whether there is one.
func Get[T any](values Values) (value T, ok bool) {
	if v, has := values[KeyOf[T]()]; has {
		return reflect.TypeAssert[T](v)
	}
	return value, false
}

// Provide gives another app the values of these keys, as far as there are any.
func (v Values) Provide(wanted []Key) fx.Option {
	var types []reflect.Type
	var results []reflect.Value
	for _, k := range wanted {
		if value, ok := v[k]; ok {
			types, results = append(types, k.Type), append(results, value)
		}
	}
	if types == nil {
		return fx.Options()
	}
	return fx.Provide(reflect.MakeFunc(reflect.FuncOf(nil, types, false), func([]reflect.Value) []reflect.Value { return results }).Interface())
}
