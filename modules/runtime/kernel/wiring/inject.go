package wiring

import (
	"reflect"
	"slices"
)

// Call calls the function that was given to Inject, with one value for each of the types in args.
type Call func(args ...reflect.Value) []reflect.Value

// Inject lets fx supply some parameters of the function fn, such as the receiver of a method expression. fn must have one parameter of
// each type in args, in any position, and exactly the given results. Otherwise ok is false.
//
// The returned constructor takes the remaining parameters of fn. It passes a Call to build, and provides the R that build returns.
func Inject[R any](fn any, args, results []reflect.Type, build func(Call) R) (constructor any, ok bool) {
	f := reflect.ValueOf(fn)
	if f.Kind() != reflect.Func || f.IsNil() || f.Type().IsVariadic() || !slices.Equal(slices.Collect(f.Type().Outs()), results) {
		return nil, false
	}
	var injected []reflect.Type
	var argAt, injectedAt []int // positions among the parameters of fn
	params := slices.Collect(f.Type().Ins())
	for _, arg := range args {
		argAt = append(argAt, slices.Index(params, arg))
	}
	for i, param := range params {
		if !slices.Contains(argAt, i) {
			injected, injectedAt = append(injected, param), append(injectedAt, i)
		}
	}
	if slices.Contains(argAt, -1) {
		return nil, false
	}
	positions := slices.Concat(argAt, injectedAt)
	return reflect.MakeFunc(reflect.FuncOf(injected, []reflect.Type{reflect.TypeFor[R]()}, false), func(dependencies []reflect.Value) []reflect.Value {
		dependencies = slices.Clone(dependencies)
		return []reflect.Value{reflect.ValueOf(build(func(args ...reflect.Value) []reflect.Value {
			in := make([]reflect.Value, len(params))
			for i, value := range append(slices.Clip(args), dependencies...) {
				in[positions[i]] = value
			}
			return f.Call(in)
		}))}
	}).Interface(), true
}
