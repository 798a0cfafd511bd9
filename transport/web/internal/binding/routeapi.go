package binding

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"sync"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/internal/fields"
	"holon/transport/web/internal/jsonbody"
)

// RouteAPI is the huma.API with which one route is registered and served. It applies the defaults of the JSON body itself. Huma would
// give a default to every field that is zero after decoding, even if the client has sent false or 0.
type RouteAPI struct {
	huma.API
	huma.Registry
	// Body is the type of the JSON body, or nil if the route has none.
	Body reflect.Type
	// defaults holds the default values of the body's fields, keyed by the field's type and tag. The map is nil before
	// DocumentOperation, and for a route without a body.
	defaults map[[2]any]any
}

// OpenAPI returns a stub document whose only purpose is to route huma's schema lookups to RouteAPI.Schema. The route still reaches the
// real document, through DocumentOperation.
func (api *RouteAPI) OpenAPI() *huma.OpenAPI {
	return &huma.OpenAPI{Components: &huma.Components{Schemas: api}}
}

// DocumentOperation adds the route to the API's OpenAPI document, and collects the default values of the body's fields.
func (api *RouteAPI) DocumentOperation(op *huma.Operation) {
	api.API.OpenAPI().AddOperation(op)
	if api.Body != nil {
		api.defaults = make(map[[2]any]any)
		eachField(api.Body, make(map[reflect.Type]bool), func(_ reflect.Type, f reflect.StructField) bool {
			if f.IsExported() && f.Tag.Get("default") != "" {
				api.defaults[[2]any{f.Type, f.Tag}] = huma.SchemaFromField(api.Registry, f, "").Default
			}
			return f.IsExported()
		})
	}
}

// Schema returns the schema of a type, with one exception that stops huma from applying default values. Huma has no option for that.
//
// After a route with a JSON body is documented, huma requests schemas only to parse defaults. Schema then returns a reference that
// cannot be resolved, so huma skips the default.
func (api *RouteAPI) Schema(t reflect.Type, allowRef bool, hint string) *huma.Schema {
	if api.defaults != nil {
		return &huma.Schema{Ref: "none"}
	}
	return api.Registry.Schema(t, allowRef, hint)
}

// Unmarshal decodes a body. Huma calls it first with *any, to validate the body, and then with the input's field.
func (api *RouteAPI) Unmarshal(contentType string, data []byte, v any) error {
	err := api.API.Unmarshal(contentType, data, v)
	if _, validating := v.(*any); err == nil && !validating && len(api.defaults) > 0 {
		var sent any
		err = json.Unmarshal(data, &sent)
		api.setDefaults(reflect.ValueOf(v), sent)
	}
	return err
}

// setDefaults gives their default values to the fields of v that the client did not send. sent is the JSON that v was decoded from.
// Null counts as not sent, unless the field is declared as nullable.
func (api *RouteAPI) setDefaults(v reflect.Value, sent any) {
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
			api.setDefaults(settable, members[valueText(key)])
			v.SetMapIndex(key, settable)
		}
	case reflect.Struct:
		for _, f := range fields.JSON.Declared(v.Type()) {
			if f.IsExported() {
				api.setFieldDefaults(f, v.FieldByIndex(f.Index), members)
			}
		}
	}
}

// setFieldDefaults is setDefaults for one field of a struct. members holds what the client has sent for that struct.
func (api *RouteAPI) setFieldDefaults(f fields.Field, field reflect.Value, members map[string]any) {
	if f.IsEmbedded() {
		api.setDefaults(field, members)
		return
	}
	member, isPresent := members[f.EncodedName]
	mayBeNull := f.Tag.Get("nullable") == "true"
	isSent := member != nil || (isPresent && mayBeNull)
	value := api.defaults[[2]any{f.Type, f.Tag}]
	if value != nil && !isSent && field.IsZero() {
		setCopy(field, reflect.ValueOf(value))
	} else {
		api.setDefaults(field, member)
	}
}

// Marshal writes a buffer that Encode has returned, and puts the buffer back into the pool.
func (*RouteAPI) Marshal(w io.Writer, _ string, body any) error {
	defer bufferPool.Put(body)
	_, err := body.(*bytes.Buffer).WriteTo(w)
	return err
}

// bufferPool holds the buffers that carry response bodies from Encode to RouteAPI.Marshal.
var bufferPool = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// Encode encodes a response body into a pooled buffer, for RouteAPI.Marshal. It fails for a media type other than JSON.
func Encode(api huma.API, contentType string, body any) (*bytes.Buffer, error) {
	encoded := bufferPool.Get().(*bytes.Buffer)
	encoded.Reset()
	if contentType != jsonbody.MediaType {
		if err := api.Marshal(io.Discard, contentType, nil); err != nil {
			return encoded, err
		}
	}
	return encoded, jsonbody.EncodeReply(encoded, body)
}

// eachField calls fn for the fields of every struct within t, and skips the types in seen. If fn returns true, eachField also descends
// into the field's type.
func eachField(t reflect.Type, seen map[reflect.Type]bool, fn func(owner reflect.Type, f reflect.StructField) bool) {
	if seen[t] {
		return
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		eachField(t.Elem(), seen, fn)
	case reflect.Struct:
		for _, f := range fields.JSON.Declared(t) {
			if fn(t, f.StructField) {
				eachField(f.Type, seen, fn)
			}
		}
	}
}

// isJSONMember reports whether a field's tag declares it as a member of a JSON object.
func isJSONMember(f reflect.StructField) bool {
	return f.Tag.Get("json") != "" && f.Tag.Get("json") != "-"
}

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

// valueText returns a value as a client writes it. It ignores the String method of a string type.
func valueText(v reflect.Value) string {
	if v.Kind() == reflect.String {
		return v.String()
	}
	return fmt.Sprint(v)
}
