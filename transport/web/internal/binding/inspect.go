// Package binding corrects how huma binds a request to a route's input struct. It is machinery of package web.
//
// When a route is added, an [Inspector] finds the parameters that huma could get wrong, and warns about fields that cannot work. For
// each request, [Params.Check] (param.go) rewrites or refuses these parameters, and [RouteAPI] (routeapi.go) applies the defaults of
// the JSON body.
//
// A method's request is no input struct: it has parameters and members of the body side by side. A [Request] (request.go) fills the
// parameters of a request that huma decodes from the body, and [BodyFields] (bodyfields.go) adds the body to one that huma fills from
// parameters.
package binding

import (
	"cmp"
	"encoding"
	"fmt"
	"log/slog"
	"maps"
	"mime/multipart"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/contract"
	"holon/transport/internal/fields"
	"holon/transport/web/internal/jsonbody"
)

// Inspector examines the input and output types of one route when the route is added. It finds the parameters that need checks, and
// warns about fields that cannot work.
type Inspector struct {
	Route   Route
	Schemas huma.Registry
	Log     *slog.Logger
	// BodyFields are the fields of the input that get members of the JSON body. It may be nil.
	BodyFields *BodyFields
	// IsRequest is true if the input goes straight to a method, so that no handler can set a field.
	IsRequest bool
}

// Params returns the parameters of an input type that huma could misread, and that must therefore be checked in each request.
func (x Inspector) Params(input reflect.Type) Params {
	x.IsRequest = x.IsRequest && !HasResolver(input)
	return x.structParams(input, false)
}

// structParams returns the parameters of an input struct, or the fields of a form, that need checks. It warns about fields that no
// request can set.
func (x Inspector) structParams(t reflect.Type, inForm bool) (params []param) {
	for _, declared := range fields.JSON.Declared(t) {
		f := declared.StructField
		in := paramLocation(f)
		inner := jsonbody.Deref(f.Type)
		expectsValue := f.IsExported() && f.Name != "RawBody" && f.Tag.Get("json") != "-"
		switch {
		case f.Name == "Body" && !inForm, inForm && strings.HasSuffix(f.Type.String(), "huma.FormFile"):
		case f.Anonymous && f.IsExported() && f.Type.Kind() == reflect.Struct:
			params = append(params, x.structParams(f.Type, inForm)...)
		case f.Name == "RawBody" && strings.HasPrefix(f.Type.Name(), "MultipartFormFiles"):
			data, _ := f.Type.FieldByName("data")
			params = append(params, x.structParams(data.Type.Elem(), true)...)
		case in == "path" && !slices.Contains(x.Route.Placeholders(), f.Tag.Get(in)):
			x.warnAboutField(f, x.Route.missingPlaceholderHint(f))
		case in != "" && f.IsExported() && inForm == (in == "form"):
			params = append(params, x.fieldParams(f, in)...)
		case in != "", inForm && f.IsExported():
			x.warnAboutField(f, "export the field; give it the tag form inside huma.MultipartFormFiles, and path, query, header or cookie outside")
		case x.BodyFields.has(t, f):
			x.Log.Warn("clients can set a field of web.FromParams in the body", "route", x.Route.String(), "field", f.Name,
				"hint", `use web.Bind, which also requires the field; if clients must not set it, use a handler of your own`)
		case f.Type == reflect.TypeFor[contract.Once]() && x.Route.Keyed:
		case isJSONMember(f) && x.IsRequest && !x.Route.canHaveBody():
			x.warnAboutField(f, x.Route.missingBodyHint())
		case isJSONMember(f):
			x.warnAboutField(f, "the JSON body is the field Body of the input: move the field into a struct there, or use web.Bind")
		case f.IsExported() && inner.Kind() == reflect.Struct && hasVisibleField(inner, isParam):
			x.warnAboutField(f, "embed a struct with parameters, without a field name and without *")
		case x.IsRequest && expectsValue:
			x.warnAboutField(f, "nothing fills the field: give it the tag path, query or header, or use web.Bind to fill it from the body")
		}
	}
	return params
}

// fieldParams returns the parameters of a struct field. Most fields have one, a deepObject has one for each member, and a field that
// huma handles correctly has none.
func (x Inspector) fieldParams(f reflect.StructField, in string) (params []param) {
	options, schema := strings.Split(f.Tag.Get(in), ","), cmp.Or(huma.SchemaFromField(x.Schemas, f, ""), new(huma.Schema))
	p := param{in: in, name: options[0], item: f.Type, exploded: in == "form" || slices.Contains(options[1:], "explode")}
	if in == "header" {
		p.name = http.CanonicalHeaderKey(p.name)
	}
	if wrapper, ok := reflect.New(f.Type).Interface().(huma.ParamWrapper); ok {
		p.item = wrapper.Receiver().Type()
	}
	if f.Tag.Get("enum") != "" && cmp.Or(schema.Items, schema).Type == huma.TypeInteger {
		x.warnAboutField(f, "an integer parameter with enum refuses every value: use minimum and maximum, or a string")
	}
	switch deep := slices.Contains(options[1:], "deepObject"); {
	case deep && p.item.Kind() == reflect.Struct:
		for _, member := range fields.JSON.Declared(p.item) {
			params = append(params, param{in: in, name: p.name + "[" + cmp.Or(member.TagName(), strings.ToLower(member.Name)) + "]", item: member.Type})
		}
		return params
	case deep && p.item.Kind() == reflect.Map:
		p.isMap, p.item = true, p.item.Elem()
	case !canHumaParse(p.item, schema):
		p.unsupported = true
		x.warnAboutField(f, "use a string, a bool, a number, a list of strings or of built-in numbers, or a struct with UnmarshalText")
	case p.item.Kind() == reflect.Slice && schema.Type == huma.TypeArray:
		p.isList, p.item = true, p.item.Elem()
	case in == "path" && !mayOverflow(p.item):
		return nil
	}
	switch items := reflect.ValueOf(schema.Default); {
	case schema.Default == nil, in == "form" && f.Tag.Get("required") != "false":
	case p.isList && items.Kind() == reflect.Slice:
		for _, item := range items.Seq2() {
			p.defaults = append(p.defaults, valueText(item))
		}
	case in == "form":
		p.defaults = []string{f.Tag.Get("default")}
	}
	return []param{p}
}

// canHumaParse reports whether huma can parse a parameter of a type and validate it. Otherwise huma panics, or refuses every value.
func canHumaParse(t reflect.Type, schema *huma.Schema) bool {
	switch isSlice := t.Kind() == reflect.Slice; {
	case isNumber(t), t.Kind() == reflect.Bool, isSlice && t.Elem().Kind() == reflect.String:
		return schema.Type != huma.TypeString
	case isSlice && isNumber(t.Elem()):
		return schema.Type != huma.TypeString && t.Elem().PkgPath() == ""
	}
	return t.Kind() == reflect.String || t == reflect.TypeFor[url.URL]() || t == reflect.TypeFor[http.Cookie]() ||
		reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

// paramLocation returns the name of the tag that makes a field a parameter, or "" for other fields.
func paramLocation(f reflect.StructField) string {
	for _, in := range []string{"path", "query", "header", "form", "cookie"} {
		if f.Tag.Get(in) != "" {
			return in
		}
	}
	return ""
}

func isParam(f reflect.StructField) bool { return paramLocation(f) != "" }

// warnAboutField logs a field that cannot work as it is declared. This is not an error, because existing programs with such fields
// must still start.
func (x Inspector) warnAboutField(f reflect.StructField, hint string) {
	x.Log.Warn("a field of a route cannot work as it is declared", "route", x.Route.String(), "field", f.Name, "type", f.Type.String(), "hint", hint)
}

// Warn logs the faults of a method's request.
func (x Inspector) Warn(faults []Fault) {
	for _, f := range faults {
		x.warnAboutField(f.Field, f.Hint)
	}
}

// WarnAboutPath logs the placeholders of the route's path that none of the fields gets.
func (x Inspector) WarnAboutPath(inputFields []reflect.StructField) {
	for _, name := range x.Route.UnreadPlaceholders(inputFields) {
		x.Log.Warn("no field of a route gets a placeholder of its path", "route", x.Route.String(), "placeholder", "{"+name+"}",
			"hint", fmt.Sprintf("give a field the tag path:%q", name))
	}
	if name := x.Route.ColonName(); name != "" {
		x.Log.Warn("a route's path has a segment that is no placeholder", "route", x.Route.String(), "hint", "write {"+name+"}, not :"+name)
	}
}

// WarnAboutTypes logs the fields of a route's output, and those at any depth of its input, that huma ignores or misinterprets.
func (x Inspector) WarnAboutTypes(input, output reflect.Type) {
	for _, f := range reflect.VisibleFields(output) {
		if isJSONMember(f) && !isParam(f) && f.Name != "Body" && f.Name != "Status" {
			x.warnAboutField(f, "the JSON body is the field Body of the output, and other fields are headers: move the field into a struct there")
		}
	}
	eachField(output, make(map[reflect.Type]bool), func(_ reflect.Type, f reflect.StructField) bool {
		x.warnIfUnexportedEmbedded(f)
		return f.Anonymous && f.IsExported()
	})
	eachField(input, make(map[reflect.Type]bool), func(owner reflect.Type, f reflect.StructField) bool {
		switch p := reflect.PointerTo(owner); {
		case p.Implements(reflect.TypeFor[huma.SchemaProvider]()), fields.MarshalsJSON(p), f.Tag.Get("json") == "-":
			return false // the type describes or encodes itself, or the field is left out on purpose
		case isQuotedInJSON(f) && !isParam(f):
			x.warnAboutField(f, "validation ignores the option string: use a type with MarshalText and UnmarshalText")
		case fields.Field{StructField: f}.HasEmbedOption():
			x.warnAboutField(f, "validation ignores the option embed: embed the struct as Go does, or remove the option")
		}
		x.warnIfUnexportedEmbedded(f)
		return f.IsExported()
	})
}

// isQuotedInJSON reports whether a field is a number or a bool with the option string.
func isQuotedInJSON(f reflect.StructField) bool {
	t := jsonbody.Deref(f.Type)
	return jsonbody.HasOption(f, "string") && (isNumber(t) || t.Kind() == reflect.Bool)
}

func (x Inspector) warnIfUnexportedEmbedded(f reflect.StructField) {
	inner := jsonbody.Deref(f.Type)
	if f.IsExported() || !f.Anonymous || inner.Kind() != reflect.Struct {
		return
	}
	if hasVisibleField(inner, reflect.StructField.IsExported) {
		x.Log.Warn("a route ignores the fields of an embedded struct, because its type is not exported",
			"route", x.Route.String(), "type", f.Type.String(), "hint", "begin the type's name with a capital letter")
	}
}

func hasVisibleField(t reflect.Type, matches func(reflect.StructField) bool) bool {
	return slices.ContainsFunc(reflect.VisibleFields(t), matches)
}

// IsForm reports whether huma decodes a RawBody of this type as a form.
func IsForm(t reflect.Type) bool {
	return t == reflect.TypeFor[multipart.Form]() || strings.HasPrefix(t.Name(), "MultipartFormFiles")
}

// DescribeForm corrects huma's OpenAPI description of a route's form. t is the type of the input's RawBody.
func DescribeForm(body *huma.RequestBody, t reflect.Type) {
	form := body.Content[MultipartType]
	if form == nil {
		return
	}
	if t == reflect.TypeFor[multipart.Form]() {
		form.Schema = &huma.Schema{Type: huma.TypeObject} // huma invents two fields
	}
	body.Required = true
	if !slices.ContainsFunc(slices.Collect(maps.Values(form.Schema.Properties)), isFile) {
		body.Content[URLEncodedType] = &huma.MediaType{Schema: form.Schema}
	}
}

func isFile(field *huma.Schema) bool {
	return field.Format == "binary" || field.Items != nil && field.Items.Format == "binary"
}

// The media types of forms.
const (
	MultipartType  = "multipart/form-data"
	URLEncodedType = "application/x-www-form-urlencoded"
)
