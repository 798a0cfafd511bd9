package wiring

import (
	"fmt"
	"reflect"
	"slices"

	"go.uber.org/fx"
)

// Kind is a kind of part that a module may have several times, such as a list of schedules. fx allows one constructor for a type, so
// [List] merges the constructors of each kind. An fx value group would lose their order.
type Kind struct {
	// Name is the function with which authors declare the part, and Result is what its constructor must return.
	Name   string
	Result Key
	wire   func(constructors []any) fx.Option
}

// NewKind returns a kind whose constructors return a T. join combines two such results, and wire makes use of the merged constructor.
func NewKind[T any](name string, join func(a, b T) T, wire func(constructor any) fx.Option) *Kind {
	return &Kind{name, KeyOf[T](), func(constructors []any) fx.Option {
		merged, err := Merge(join, constructors...)
		if err != nil {
			return fx.Error(fmt.Errorf("%s: %w", name, err))
		}
		return wire(merged)
	}}
}

// Contribute returns an option that adds a constructor of the given kind. A nil constructor adds nothing.
func Contribute(k *Kind, constructor any) fx.Option {
	if IsNil(constructor) {
		return List()
	}
	return List(&part{kind: k, contribution: constructor})
}

// IsNil reports whether v is nil, or a nil function.
func IsNil(v any) bool {
	value := reflect.ValueOf(v)
	return !value.IsValid() || value.Kind() == reflect.Func && value.IsNil()
}

// Merge returns one constructor that calls the given constructors in order, until one fails. Each must return a T, and join combines
// these results. Their other results are provided as they are. A single constructor is returned unchanged.
func Merge[T any](join func(a, b T) T, constructors ...any) (any, error) {
	if len(constructors) == 1 {
		return constructors[0], nil
	}
	joinedType, errorType := reflect.TypeFor[T](), reflect.TypeFor[error]()
	params, results := []reflect.Type(nil), []reflect.Type{joinedType}
	for _, c := range constructors {
		t := reflect.TypeOf(c)
		if t.Kind() != reflect.Func || t.IsVariadic() || !slices.Contains(slices.Collect(t.Outs()), joinedType) {
			return nil, fmt.Errorf("to add up, each constructor must be a function such as func() %v, not a %v", joinedType, t)
		}
		params = slices.AppendSeq(params, t.Ins())
		results = append(results, slices.DeleteFunc(slices.Collect(t.Outs()), func(r reflect.Type) bool { return r == joinedType || r == errorType })...)
	}
	return reflect.MakeFunc(reflect.FuncOf(params, append(results, errorType), false), func(in []reflect.Value) []reflect.Value {
		var joined T
		var err error
		out := []reflect.Value{reflect.ValueOf(&joined).Elem()}
		for i := 0; i < len(constructors) && err == nil; i++ {
			f := reflect.ValueOf(constructors[i])
			for _, result := range f.Call(in[:f.Type().NumIn()]) {
				switch result.Type() {
				case errorType:
					err, _ = result.Interface().(error)
				case joinedType:
					next, _ := result.Interface().(T) // fails for a nil interface
					joined = join(joined, next)
				default:
					out = append(out, result)
				}
			}
			in = in[f.Type().NumIn():]
		}
		for _, skipped := range results[len(out):] {
			out = append(out, reflect.Zero(skipped))
		}
		return append(out, reflect.ValueOf(&err).Elem())
	}).Interface(), nil
}
