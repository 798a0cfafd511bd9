package web

import (
	"encoding/json"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"
)

// warnOfEmbedded names the embedded structs that huma ignores in a route's input and output: those of an unexported type. Their fields
// are neither filled in nor described. It is only a warning, since programs with such types have always started.
func (a *API) warnOfEmbedded(r Route, types ...reflect.Type) {
	seen := make(map[reflect.Type]bool)
	var look func(t reflect.Type)
	look = func(t reflect.Type) {
		if seen[t] {
			return
		}
		seen[t] = true
		switch t.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			look(t.Elem())
		case reflect.Struct:
			if p := reflect.PointerTo(t); p.Implements(reflect.TypeFor[huma.SchemaProvider]()) || p.Implements(reflect.TypeFor[json.Marshaler]()) {
				return // its fields are its own business
			}
			for f := range t.Fields() {
				switch {
				case f.Tag.Get("json") == "-":
				case f.IsExported():
					look(f.Type)
				case f.Anonymous && deref(f.Type).Kind() == reflect.Struct &&
					slices.ContainsFunc(reflect.VisibleFields(deref(f.Type)), reflect.StructField.IsExported):
					a.log.Warn("a route ignores the fields of an embedded struct, because its type is not exported",
						"route", r.Method+" "+r.Path, "type", f.Type.String(), "hint", "begin the type's name with a capital letter")
				}
			}
		}
	}
	for _, t := range types {
		look(t)
	}
}
