package web

import (
	"cmp"
	"encoding"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
)

// paramsOf returns the parameters of an input, or the fields of a form, that need checkParams. It warns of fields that no request can set.
func (a *API) paramsOf(r Route, t reflect.Type, inForm bool) (params []param) {
	for f := range t.Fields() {
		switch in, inner := locationOf(f), deref(f.Type); {
		case f.Name == "Body" && !inForm, inForm && strings.HasSuffix(f.Type.String(), "huma.FormFile"):
		case f.Anonymous && f.IsExported() && f.Type.Kind() == reflect.Struct:
			params = append(params, a.paramsOf(r, f.Type, inForm)...)
		case f.Name == "RawBody" && strings.HasPrefix(f.Type.Name(), "MultipartFormFiles"):
			data, _ := f.Type.FieldByName("data")
			params = append(params, a.paramsOf(r, data.Type.Elem(), true)...)
		case in != "" && f.IsExported() && inForm == (in == "form"):
			params = append(params, a.paramsOfField(r, f, in)...)
		case in != "", inForm && f.IsExported():
			a.warnOfField(r, f, "export the field; give it the tag form inside huma.MultipartFormFiles, and path, query, header or cookie outside")
		case isMember(f):
			a.warnOfField(r, f, "the JSON body is the field Body of the input: move the field into a struct there")
		case f.IsExported() && inner.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(inner), isParam):
			a.warnOfField(r, f, "embed a struct with parameters, without a field name and without *")
		}
	}
	return params
}

// locationOf returns the name of the tag that makes a field a parameter, "" for other fields.
func locationOf(f reflect.StructField) string {
	for _, in := range []string{"path", "query", "header", "form", "cookie"} {
		if f.Tag.Get(in) != "" {
			return in
		}
	}
	return ""
}

func isParam(f reflect.StructField) bool { return locationOf(f) != "" }

// paramsOfField returns one parameter for most fields, one for each member of a deepObject, and none where huma needs no help.
func (a *API) paramsOfField(r Route, f reflect.StructField, in string) (params []param) {
	options, schema := strings.Split(f.Tag.Get(in), ","), cmp.Or(huma.SchemaFromField(a.huma.OpenAPI().Components.Schemas, f, ""), new(huma.Schema))
	p := param{in: in, name: options[0], item: f.Type, exploded: in == "form" || slices.Contains(options[1:], "explode")}
	if in == "header" {
		p.name = http.CanonicalHeaderKey(p.name)
	}
	if wrapper, ok := reflect.New(f.Type).Interface().(huma.ParamWrapper); ok {
		p.item = wrapper.Receiver().Type()
	}
	if f.Tag.Get("enum") != "" && cmp.Or(schema.Items, schema).Type == huma.TypeInteger {
		a.warnOfField(r, f, "an integer parameter with enum refuses every value: use minimum and maximum, or a string")
	}
	switch deep := slices.Contains(options[1:], "deepObject"); {
	case deep && p.item.Kind() == reflect.Struct:
		for member := range p.item.Fields() {
			params = append(params, param{in: in, name: p.name + "[" + jsonName(member, strings.ToLower(member.Name)) + "]", item: member.Type})
		}
		return params
	case deep && p.item.Kind() == reflect.Map:
		p.isMap, p.item = true, p.item.Elem()
	case !humaParses(p.item, schema):
		p.unsupported = true
		a.warnOfField(r, f, "use a string, a bool, a number, a list of strings or of built-in numbers, or a struct with UnmarshalText")
	case p.item.Kind() == reflect.Slice && schema.Type == huma.TypeArray:
		p.isList, p.item = true, p.item.Elem()
	case in == "path" && !mayOverflow(p.item):
		return nil
	}
	switch items := reflect.ValueOf(schema.Default); {
	case schema.Default == nil, in == "form" && f.Tag.Get("required") != "false":
	case p.isList && items.Kind() == reflect.Slice:
		for _, item := range items.Seq2() {
			p.defaults = append(p.defaults, textOf(item))
		}
	case in == "form":
		p.defaults = []string{f.Tag.Get("default")}
	}
	return []param{p}
}

// humaParses reports whether huma can parse a parameter of a type and validate it. Otherwise huma panics, or refuses every value.
func humaParses(t reflect.Type, schema *huma.Schema) bool {
	switch isSlice := t.Kind() == reflect.Slice; {
	case isNumber(t), t.Kind() == reflect.Bool, isSlice && t.Elem().Kind() == reflect.String:
		return schema.Type != huma.TypeString
	case isSlice && isNumber(t.Elem()):
		return schema.Type != huma.TypeString && t.Elem().PkgPath() == ""
	}
	return t.Kind() == reflect.String || t == reflect.TypeFor[url.URL]() || t == reflect.TypeFor[http.Cookie]() ||
		reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}
