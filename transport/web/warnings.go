package web

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// warnOfField names a field that cannot work as it is declared. It is only a warning, since programs with such fields have always started.
func (a *API) warnOfField(r Route, f reflect.StructField, hint string) {
	a.log.Warn("a field of a route cannot work as it is declared", "route", r.Method+" "+r.Path, "field", f.Name, "type", f.Type.String(), "hint", hint)
}

// warnOfTypes names the fields, at any depth of a route's input and output, that huma ignores or takes for something else.
func (a *API) warnOfTypes(r Route, input, output reflect.Type) {
	for _, f := range reflect.VisibleFields(output) {
		if isMember(f) && !isParam(f) && f.Name != "Body" && f.Name != "Status" {
			a.warnOfField(r, f, "the JSON body is the field Body of the output, and other fields are headers: move the field into a struct there")
		}
	}
	for _, t := range []reflect.Type{input, output} {
		eachField(t, make(map[reflect.Type]bool), func(owner reflect.Type, f reflect.StructField) bool {
			switch p := reflect.PointerTo(owner); {
			case p.Implements(reflect.TypeFor[huma.SchemaProvider]()), p.Implements(reflect.TypeFor[json.Marshaler]()), f.Tag.Get("json") == "-":
				return false // the type describes or encodes itself, or the field is left out on purpose
			case !f.IsExported() && f.Anonymous && deref(f.Type).Kind() == reflect.Struct &&
				slices.ContainsFunc(reflect.VisibleFields(deref(f.Type)), reflect.StructField.IsExported):
				a.log.Warn("a route ignores the fields of an embedded struct, because its type is not exported",
					"route", r.Method+" "+r.Path, "type", f.Type.String(), "hint", "begin the type's name with a capital letter")
			case strings.Contains(f.Tag.Get("json"), ",string") && (isNumber(deref(f.Type)) || deref(f.Type).Kind() == reflect.Bool):
				a.warnOfField(r, f, "validation and the OpenAPI document ignore the option string: use a type with MarshalText and UnmarshalText")
			}
			return f.IsExported()
		})
	}
}
