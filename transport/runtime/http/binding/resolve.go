package binding

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/http/decode"
	"holon/transport/runtime/http/jsonbody"
	"holon/transport/runtime/http/openapi"
)

// resolvers holds the types in an input that have huma's method Resolve, or that contain such a type.
type resolvers map[reflect.Type]bool

func isResolver(t reflect.Type) bool {
	return jsonbody.Has[huma.Resolver](t) || jsonbody.Has[huma.ResolverWithPath](t)
}

func findResolvers(input reflect.Type) resolvers {
	containers := map[reflect.Type][]reflect.Type{input: nil}
	var found []reflect.Type
	for queue := []reflect.Type{input}; len(queue) > 0; queue = queue[1:] {
		t := queue[0]
		if isResolver(t) {
			found = append(found, t)
		}
		for _, part := range partsOf(t) {
			if _, isKnown := containers[part]; !isKnown {
				queue = append(queue, part)
			}
			containers[part] = append(containers[part], t)
		}
	}
	all := make(resolvers)
	for ; len(found) > 0; found = found[1:] {
		if t := found[0]; !all[t] {
			all[t] = true
			found = append(found, containers[t]...)
		}
	}
	return all
}

// partsOf returns the types of the values that a type holds.
func partsOf(t reflect.Type) (parts []reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return []reflect.Type{t.Elem()}
	case reflect.Struct:
		for _, f := range fields.JSON.Declared(t) {
			if f.IsExported() {
				parts = append(parts, f.Type)
			}
		}
	}
	return parts
}

// run calls the methods Resolve in an input, the outer ones first.
func (r resolvers) run(c huma.Context, input reflect.Value, faults *decode.Faults) {
	if len(r) > 0 {
		walk := resolverWalk{r, c, huma.NewPathBuffer(nil, 0), faults}
		walk.value(input)
	}
}

// resolverWalk visits the values of one input.
type resolverWalk struct {
	resolvers resolvers
	context   huma.Context
	path      *huma.PathBuffer
	faults    *decode.Faults
}

// value visits an addressable value and its parts.
func (w resolverWalk) value(v reflect.Value) {
	if !v.IsValid() || !w.resolvers[v.Type()] || w.faults.IsFull() {
		return
	}
	w.resolve(v)
	switch v.Kind() {
	case reflect.Pointer:
		w.value(v.Elem())
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			w.path.PushIndex(i)
			w.value(v.Index(i))
			w.path.Pop()
		}
	case reflect.Map:
		for key, entry := range v.Seq2() {
			settable := reflect.New(entry.Type()).Elem()
			settable.Set(entry)
			w.part(decode.ShortName(fmt.Sprint(key)), settable)
			v.SetMapIndex(key, settable)
		}
	case reflect.Struct:
		w.fields(v)
	}
}

func (w resolverWalk) fields(v reflect.Value) {
	if _, isOptional := jsonbody.OptionalValue(v.Type()); isOptional {
		if v.FieldByName("IsSet").Bool() {
			w.value(v.FieldByName("Value"))
		}
		return
	}
	for _, f := range fields.JSON.Declared(v.Type()) {
		field := v.FieldByIndex(f.Index)
		switch in := openapi.ParamLocation(f.StructField); {
		case !f.IsExported(), f.Anonymous && isResolver(v.Type()): // the outer struct has the embedded one's method, or replaces it
		case f.Anonymous:
			w.value(field)
		case in != "" && w.path.Len() == 0:
			name, _, _ := strings.Cut(f.Tag.Get(in), ",")
			w.part(in+"."+name, field)
		default:
			w.part(cmp.Or(f.TagName(), strings.ToLower(f.Name)), field)
		}
	}
}

func (w resolverWalk) part(name string, v reflect.Value) {
	w.path.Push(name)
	w.value(v)
	w.path.Pop()
}

func (w resolverWalk) resolve(v reflect.Value) {
	var errs []error
	switch resolver := v.Addr().Interface().(type) {
	case huma.Resolver:
		errs = resolver.Resolve(w.context)
	case huma.ResolverWithPath:
		errs = resolver.Resolve(w.context, w.path)
	}
	for _, err := range errs {
		if err != nil {
			w.faults.AddError(err)
		}
	}
}

// statusOf returns the HTTP status for the faults of a request. As in huma, the last error with a status of its own decides.
func statusOf(faults []error) int {
	for _, err := range slices.Backward(faults) {
		if own, ok := errors.AsType[huma.StatusError](err); ok {
			return own.GetStatus()
		}
	}
	return http.StatusUnprocessableEntity
}
