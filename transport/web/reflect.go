package web

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
)

func deref(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// eachField calls visit for the fields of each struct within a type that is not in seen. visit says whether to look into the field's type.
func eachField(t reflect.Type, seen map[reflect.Type]bool, visit func(owner reflect.Type, f reflect.StructField) bool) {
	if seen[t] {
		return
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		eachField(t.Elem(), seen, visit)
	case reflect.Struct:
		for f := range t.Fields() {
			if visit(t, f) {
				eachField(f.Type, seen, visit)
			}
		}
	}
}

// jsonName returns the name in a field's json tag, or else the fallback.
func jsonName(f reflect.StructField, fallback string) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return cmp.Or(name, fallback)
}

// isMember reports whether a field's tag declares it as a member of a JSON object.
func isMember(f reflect.StructField) bool { return f.Tag.Get("json") != "" && f.Tag.Get("json") != "-" }

func isNumber(t reflect.Type) bool { return reflect.Int <= t.Kind() && t.Kind() <= reflect.Float64 }

// setCopy sets a field to a value, without sharing the value's pointer or slice: a handler may change its input.
func setCopy(field, value reflect.Value) {
	switch field.Kind() {
	case reflect.Pointer:
		field.Set(reflect.New(field.Type().Elem()))
		setCopy(field.Elem(), reflect.Indirect(value))
	case reflect.Slice:
		field.Set(reflect.AppendSlice(value.Slice3(0, 0, 0), value))
	default:
		field.Set(value)
	}
}

// textOf returns a value as a client writes it. It ignores the String method of a string type.
func textOf(v reflect.Value) string {
	if v.Kind() == reflect.String {
		return v.String()
	}
	return fmt.Sprint(v)
}
