package wiring

import (
	"fmt"
	"reflect"
	"slices"

	"go.uber.org/fx"
)

// Kind is a kind of part that a module may have several times, such as a list of schedules. fx allows one constructor for a type, so
// [List] gives each result of a kind a name, and joins them. An fx value group would lose their order.
type Kind struct {
	// Name is the function with which authors declare the part, and Result is what its constructor must return.
	Name   string
	Result Key
	wire   func(constructors []any) []fx.Option
}

// NewKind returns a kind whose constructors return a T. join adds one result to the earlier ones, beginning with the zero T. wire gets
// the constructor of the joined T, and makes use of it.
func NewKind[T any](name string, join func(a, b T) T, wire func(constructor any) fx.Option) *Kind {
	result := reflect.TypeFor[T]()
	return &Kind{name, KeyOf[T](), func(constructors []any) []fx.Option {
		if len(constructors) == 1 { // it may have any form that fx accepts
			return []fx.Option{wire(constructors[0])}
		}
		var options []fx.Option
		fields := []reflect.StructField{{Name: "In", Type: reflect.TypeFor[fx.In](), Anonymous: true}}
		for i, c := range constructors {
			t := reflect.TypeOf(c)
			tag := fmt.Sprintf(`name:"%s %d"`, name, i+1)
			if t.Kind() != reflect.Func || !slices.Contains(slices.Collect(t.Outs()), result) {
				return []fx.Option{fx.Error(fmt.Errorf("%s: to add up, each constructor must be a function such as func() %v, not a %v", name, result, t))}
			}
			position := slices.Index(slices.Collect(t.Outs()), result)
			tags := make([]string, position+1)
			tags[position] = tag
			options = append(options, ProvideTagged(c, tags...))
			fields = append(fields, reflect.StructField{Name: fmt.Sprint("F", i), Type: result, Tag: reflect.StructTag(tag)})
		}
		signature := reflect.FuncOf([]reflect.Type{reflect.StructOf(fields)}, []reflect.Type{result}, false)
		joinAll := reflect.MakeFunc(signature, func(in []reflect.Value) []reflect.Value {
			var joined T
			for i := range constructors {
				next, _ := in[0].Field(i + 1).Interface().(T) // fails for a nil interface
				joined = join(joined, next)
			}
			return []reflect.Value{reflect.ValueOf(&joined).Elem()}
		})
		return append(options, wire(joinAll.Interface()))
	}}
}

// Contribute returns an option that adds a constructor of the given kind. A nil constructor adds nothing.
func Contribute(k *Kind, constructor any) fx.Option {
	if IsNil(constructor) {
		return List()
	}
	alone := k.wire([]any{constructor})
	return &part{Option: fx.Options(alone...), inner: alone, kind: k, contribution: constructor}
}

// IsNil reports whether v is nil, or a nil function.
func IsNil(v any) bool {
	value := reflect.ValueOf(v)
	return !value.IsValid() || value.Kind() == reflect.Func && value.IsNil()
}
