package binding

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/http/jsonbody"
	"holon/transport/runtime/http/openapi"
)

const unexportedEmbedding = "a route ignores an embedded struct whose type is not exported: begin the type's name with a capital letter"

// checkPath refuses a placeholder that no field gets.
func (b *builder) checkPath() {
	for _, name := range b.route.placeholders() {
		if name != b.route.TenantParam && !slices.Contains(b.ParamNames("path"), name) {
			b.errs = append(b.errs, fmt.Errorf("no field gets the placeholder {%s}: give a field of the input the tag path:%q", name, name))
		}
	}
	if _, rest, hasColon := strings.Cut(b.route.Path, "/:"); hasColon { // a placeholder of other routers
		name, _, _ := strings.Cut(rest, "/")
		b.errs = append(b.errs, fmt.Errorf("a placeholder is written {%s}, not :%s", name, name))
	}
}

// checkParam returns the reason why a field with the tag of a parameter gets no value, or "".
func (b *builder) checkParam(f fields.Field, inForm bool) string {
	in := openapi.ParamLocation(f.StructField)
	switch {
	case !f.IsExported():
		return "export the field"
	case in == "form" && !inForm:
		return "the tag form belongs inside huma.MultipartFormFiles: use path, query, header or cookie here"
	case in != "form" && inForm:
		return "a field of a form needs the tag form"
	case in == "path" && !slices.Contains(b.route.placeholders(), f.Tag.Get(in)):
		return fmt.Sprintf("nothing fills the field: add the placeholder {%s} to the path, or remove the tag path", f.Tag.Get(in))
	}
	return ""
}

// checkEmbedded returns the reason why the parameters in an embedded struct get no values, or "".
func checkEmbedded(f reflect.StructField) string {
	switch {
	case f.Type.Kind() == reflect.Pointer:
		return "embed the struct without *"
	case !f.IsExported():
		return unexportedEmbedding
	}
	return ""
}

// checkBesideBody refuses the fields of an input in huma's style that look as if a client could set them. A handler may set other fields.
func (b *builder) checkBesideBody(input reflect.Type) {
	for _, declared := range fields.JSON.Declared(input) {
		f := declared.StructField
		inner := jsonbody.Deref(f.Type)
		switch {
		case isParam(f), f.Name == "Body", f.Name == "RawBody", f.Type == reflect.TypeFor[contract.Once]():
		case f.Anonymous && f.Type.Kind() == reflect.Struct && f.IsExported():
			b.checkBesideBody(f.Type)
		case f.Anonymous && hasVisibleField(inner, isParam): // paramsOf has refused it
		case f.Anonymous && hasVisibleField(inner, isBody):
			b.refuse(input, f, checkEmbedded(f))
		case isJSONMember(f), f.Anonymous && hasVisibleField(inner, isJSONMember):
			b.refuse(input, f, "the JSON body is the field Body of the input: move the field into a struct there, or use web.Bind")
		case f.IsExported() && hasVisibleField(inner, isParam):
			b.refuse(input, f, "embed a struct with parameters, without a field name and without *")
		}
	}
}

// CheckOutput returns an error if a route's output has fields that the client would not get as they are meant.
func CheckOutput(output reflect.Type) error {
	var errs []error
	for _, f := range reflect.VisibleFields(output) {
		var reason string
		switch {
		case isJSONMember(f) && !isParam(f) && f.Name != "Body" && f.Name != "Status":
			reason = "the JSON body is the field Body of the output, and other fields are headers: move the field into a struct there"
		case f.Anonymous && !f.IsExported() && hasVisibleField(jsonbody.Deref(f.Type), reflect.StructField.IsExported):
			reason = unexportedEmbedding
		default:
			continue
		}
		errs = append(errs, fmt.Errorf("field %s of %s: %s", f.Name, output, reason))
	}
	return errors.Join(errs...)
}

func hasVisibleField(t reflect.Type, matches func(reflect.StructField) bool) bool {
	return t.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(t), matches)
}

// isJSONMember reports whether a field's tag declares it as a member of a JSON object.
func isJSONMember(f reflect.StructField) bool {
	return f.Tag.Get("json") != "" && f.Tag.Get("json") != "-"
}

func isBody(f reflect.StructField) bool { return f.Name == "Body" || f.Name == "RawBody" }
