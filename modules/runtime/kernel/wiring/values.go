package wiring

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"go.uber.org/fx"
)

// Values holds values that were constructed in one fx app, so that other apps can use them.
type Values map[Key]reflect.Value

// builtInKeys are the values that fx provides to every app. They must not be passed from one app to another.
var builtInKeys = []Key{KeyOf[fx.Lifecycle](), KeyOf[fx.Shutdowner](), KeyOf[fx.DotGraph]()}

// CollectValues returns an fx option that gathers the wanted values of an app into one map, and provides that map as a Values. It skips
// missing values, named values, value groups and zero values.
func CollectValues(wanted []Key) fx.Option {
	params, read := optionalParamsForKeys(wanted)
	return fx.Provide(reflect.MakeFunc(reflect.FuncOf(params, []reflect.Type{reflect.TypeFor[Values]()}, false), func(in []reflect.Value) []reflect.Value {
		return []reflect.Value{reflect.ValueOf(read(in[0]))}
	}).Interface())
}

// CollectValuesInto returns an fx option that copies the wanted values of an app to the map into. Unlike CollectValues, it uses
// fx.Invoke, so it runs even if no constructor depends on the result.
func CollectValuesInto(wanted []Key, into Values) fx.Option {
	params, read := optionalParamsForKeys(wanted)
	return fx.Invoke(reflect.MakeFunc(reflect.FuncOf(params, nil, false), func(in []reflect.Value) []reflect.Value {
		maps.Copy(into, read(in[0]))
		return nil
	}).Interface())
}

// optionalParamsForKeys builds the parameter list for a function to which fx passes the wanted values. The only parameter is an fx.In
// struct with an optional field for each value. The returned function read copies that struct's fields into a Values map.
func optionalParamsForKeys(wanted []Key) (params []reflect.Type, read func(reflect.Value) Values) {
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

// Set stores value under the key of type T, replacing any earlier value.
func Set[T any](values Values, value T) { values[KeyOf[T]()] = reflect.ValueOf(&value).Elem() }

// Get returns the value of type T, and reports whether it exists.
func Get[T any](values Values) (value T, ok bool) {
	if v, has := values[KeyOf[T]()]; has {
		return reflect.TypeAssert[T](v)
	}
	return value, false
}

// Provide returns an option that provides the wanted values to another app. It skips the keys that v lacks.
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
