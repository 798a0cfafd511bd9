package web

import (
	"bytes"
	"encoding/json"
	"io"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
)

// routeAPI is the API with which huma registers and serves one route. It takes over the defaults of the JSON body: huma would give a
// default to every field that is zero after decoding, also to a body's false and a parameter's 0 that the client has sent.
type routeAPI struct {
	huma.API
	huma.Registry
	// body is the type of the JSON body, nil for a route without one.
	body reflect.Type
	// defaults are those of the body's fields, by the field's type and tag. The map is nil before DocumentOperation, and without a body.
	defaults map[[2]any]any
}

// OpenAPI makes huma ask the routeAPI for schemas. Huma uses nothing else of the result, because there is DocumentOperation.
func (api *routeAPI) OpenAPI() *huma.OpenAPI {
	return &huma.OpenAPI{Components: &huma.Components{Schemas: api}}
}

// DocumentOperation adds the route to the real document, and collects the defaults of its body.
func (api *routeAPI) DocumentOperation(op *huma.Operation) {
	api.API.OpenAPI().AddOperation(op)
	if api.body != nil {
		api.defaults = make(map[[2]any]any)
		eachField(api.body, make(map[reflect.Type]bool), func(_ reflect.Type, f reflect.StructField) bool {
			if f.IsExported() && f.Tag.Get("default") != "" {
				api.defaults[[2]any{f.Type, f.Tag}] = huma.SchemaFromField(api.Registry, f, "").Default
			}
			return f.IsExported()
		})
	}
}

// Schema turns huma's defaults off, for which huma has no option. Once a route with a JSON body is documented, huma asks for schemas only
// to parse defaults, and it skips a default whose schema it cannot resolve.
func (api *routeAPI) Schema(t reflect.Type, allowRef bool, hint string) *huma.Schema {
	if api.defaults != nil {
		return &huma.Schema{Ref: "none"}
	}
	return api.Registry.Schema(t, allowRef, hint)
}

// Unmarshal decodes a body. Huma calls it first with *any, to validate the body, and then with the input's field.
func (api *routeAPI) Unmarshal(contentType string, data []byte, v any) error {
	err := api.API.Unmarshal(contentType, data, v)
	if _, validating := v.(*any); err == nil && !validating && len(api.defaults) > 0 {
		var sent any
		err = json.Unmarshal(data, &sent)
		api.setDefaults(reflect.ValueOf(v), sent)
	}
	return err
}

// setDefaults sets the defaults of the fields that are absent in sent, which is the JSON that v was decoded from. Null counts as absent,
// unless the field is declared as nullable.
func (api *routeAPI) setDefaults(v reflect.Value, sent any) {
	members, _ := sent.(map[string]any)
	switch items, _ := sent.([]any); v.Kind() {
	case reflect.Pointer:
		api.setDefaults(v.Elem(), sent)
	case reflect.Slice, reflect.Array:
		for i := range min(v.Len(), len(items)) {
			api.setDefaults(v.Index(i), items[i])
		}
	case reflect.Map:
		for key, item := range v.Seq2() {
			settable := reflect.New(item.Type()).Elem()
			settable.Set(item)
			api.setDefaults(settable, members[textOf(key)])
			v.SetMapIndex(key, settable)
		}
	case reflect.Struct:
		for f, field := range v.Fields() {
			member, present := members[jsonName(f, f.Name)]
			if f.Anonymous && jsonName(f, "") == "" {
				member = sent
			}
			absent := member == nil && (!present || f.Tag.Get("nullable") != "true")
			if value := api.defaults[[2]any{f.Type, f.Tag}]; value != nil && absent && f.IsExported() && field.IsZero() {
				setCopy(field, reflect.ValueOf(value))
			} else if f.IsExported() {
				api.setDefaults(field, member)
			}
		}
	}
}

// Marshal writes a response body, which transform has encoded.
func (*routeAPI) Marshal(w io.Writer, _ string, body any) error {
	defer buffers.Put(body)
	_, err := body.(*bytes.Buffer).WriteTo(w)
	return err
}
