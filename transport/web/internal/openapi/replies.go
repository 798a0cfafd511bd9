package openapi

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/internal/fields"
	"holon/transport/web/internal/jsonbody"
)

// replyPrefix is the prefix of a reference to the schema of a reply, until the document is rendered.
const replyPrefix = "#/components/replies/"

// ReplySchemas describes types as jsonbody.EncodeReply writes them. Huma's own registry describes what a request may send, which is
// not the same: it knows nothing of nil pointers, MarshalJSON, or the rules of encoding/json for embedded structs.
//
// ReplySchemas is a huma.Registry, so that huma applies the tags of fields. A struct has the same name in both registries.
type ReplySchemas struct {
	huma.Registry
	structs map[string]*huma.Schema
}

// NewReplySchemas returns an empty registry beside that of the requests.
func NewReplySchemas(requests huma.Registry) *ReplySchemas {
	return &ReplySchemas{Registry: requests, structs: make(map[string]*huma.Schema)}
}

// Field returns the schema of a field, such as the Body of a route's output. hint names an anonymous struct.
func (d *ReplySchemas) Field(f reflect.StructField, hint string) *huma.Schema {
	s := &huma.Schema{Type: huma.TypeString, Description: f.Tag.Get("doc")}
	if !isQuoted(f) {
		s = d.withTags(f, hint)
	}
	if (jsonbody.Member{Field: f}).MayBeNull() {
		return orNull(s)
	}
	return s
}

// withTags returns the schema of a field's type, narrowed by its tags. Huma panics if a tag such as example does not suit that schema.
// The tags were written for the type in a request, so the field may then have any value.
func (d *ReplySchemas) withTags(f reflect.StructField, hint string) (s *huma.Schema) {
	defer func() {
		if recover() != nil {
			s = &huma.Schema{Description: f.Tag.Get("doc")}
		}
	}()
	return huma.SchemaFromField(d, f, hint)
}

// isQuoted reports whether the option "string" of a field's json tag takes effect.
func isQuoted(f reflect.StructField) bool {
	t := f.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	isScalar := (reflect.Bool <= t.Kind() && t.Kind() <= reflect.Float64) || t.Kind() == reflect.String
	return jsonbody.HasOption(f, "string") && isScalar && !jsonbody.EncodesItself(reflect.PointerTo(t))
}

// Schema returns the schema of a type's values other than nil pointers.
func (d *ReplySchemas) Schema(declared reflect.Type, _ bool, hint string) *huma.Schema {
	t := jsonbody.Deref(declared)
	pointer := reflect.PointerTo(t)
	switch {
	case pointer.Implements(reflect.TypeFor[huma.SchemaProvider]()), t == reflect.TypeFor[time.Time](), t.Kind() == reflect.Interface:
		return d.Registry.Schema(t, true, hint)
	case pointer.Implements(reflect.TypeFor[huma.SchemaTransformer]()):
		if s := d.Registry.Schema(t, true, hint); !d.isObjectRef(s) {
			return s
		}
		return d.structRef(t, hint)
	case t == reflect.TypeFor[json.Number]():
		return &huma.Schema{Type: huma.TypeNumber}
	case !jsonbody.EncodesItself(pointer):
		return d.byKind(t, hint)
	case declared == t && !jsonbody.EncodesItself(t):
		return new(huma.Schema) // encoding/json calls a method with a pointer receiver only for some values
	case fields.MarshalsJSON(pointer):
		return d.marshaler(t, hint)
	}
	return &huma.Schema{Type: huma.TypeString}
}

// SchemaFromRef returns the schema that a reference of either registry points to.
func (d *ReplySchemas) SchemaFromRef(ref string) *huma.Schema {
	if name, ok := strings.CutPrefix(ref, replyPrefix); ok {
		return d.structs[name]
	}
	return d.Registry.SchemaFromRef(ref)
}

// byKind describes a type as encoding/json writes it without the help of its methods.
func (d *ReplySchemas) byKind(t reflect.Type, hint string) *huma.Schema {
	switch t.Kind() {
	case reflect.Struct:
		return d.structRef(t, hint)
	case reflect.Map:
		return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: d.item(t.Elem(), t.Name()+"Value")}
	case reflect.Array:
		return &huma.Schema{Type: huma.TypeArray, Items: d.item(t.Elem(), t.Name()+"Item"), MinItems: new(t.Len()), MaxItems: new(t.Len())}
	case reflect.Slice:
		if jsonbody.IsBytes(t) {
			return &huma.Schema{Type: huma.TypeString, ContentEncoding: "base64"}
		}
		return &huma.Schema{Type: huma.TypeArray, Items: d.item(t.Elem(), t.Name()+"Item")}
	}
	s := d.Registry.Schema(t, true, hint)
	if s == nil || (s.Type == huma.TypeString) != (t.Kind() == reflect.String) { // such as an integer with only UnmarshalText
		return new(huma.Schema)
	}
	return s
}

// item describes the items of a list or the values of a map.
func (d *ReplySchemas) item(t reflect.Type, hint string) *huma.Schema {
	s := d.Schema(t, true, hint)
	if t.Kind() == reflect.Pointer {
		return orNull(s)
	}
	return s
}

// structRef describes a struct once, and returns a reference to its schema.
func (d *ReplySchemas) structRef(t reflect.Type, hint string) *huma.Schema {
	requestRef := d.Registry.Schema(t, true, hint)
	if !d.isObjectRef(requestRef) {
		return new(huma.Schema) // a request has the struct as text, such as a url.URL
	}
	name := strings.TrimPrefix(requestRef.Ref, SchemaPrefix)
	if d.structs[name] == nil {
		request := d.Registry.SchemaFromRef(requestRef.Ref)
		s := &huma.Schema{Type: huma.TypeObject, Nullable: request.Nullable, DependentRequired: request.DependentRequired}
		if request.AdditionalProperties == true {
			s.AdditionalProperties = true
		}
		d.structs[name] = s // before its members, which may refer to it
		d.addMembers(s, t)
		if transformer, ok := reflect.New(t).Interface().(huma.SchemaTransformer); ok {
			d.structs[name] = transformer.TransformSchema(d, s)
		}
		d.structs[name].PrecomputeMessages()
	}
	return &huma.Schema{Ref: replyPrefix + name}
}

func (d *ReplySchemas) isObjectRef(s *huma.Schema) bool {
	return s != nil && s.Ref != "" && d.SchemaFromRef(s.Ref).Type == huma.TypeObject
}

func (d *ReplySchemas) addMembers(s *huma.Schema, t reflect.Type) {
	s.Properties = make(map[string]*huma.Schema)
	for _, m := range jsonbody.Members(t) {
		f := m.Field
		if f.Tag.Get("hidden") == "true" {
			s.AdditionalProperties = true // the member is sent all the same
			continue
		}
		s.Properties[m.Name] = d.Field(f, m.Owner.Name()+f.Name+"Struct")
		if !m.IsOptional() && f.Tag.Get("required") != "false" {
			s.Required = append(s.Required, m.Name)
		}
	}
}

// marshaler describes a type with MarshalJSON, which may write anything. The type has the schema that a request would use for it only
// if its zero value fits that schema. Its author can declare another one with huma's method Schema.
func (d *ReplySchemas) marshaler(t reflect.Type, hint string) *huma.Schema {
	s := d.Registry.Schema(t, true, hint)
	if s == nil {
		return new(huma.Schema)
	}
	if s.Type != huma.TypeString {
		s = d.byKind(t, hint)
	}
	if s.Ref != "" {
		d.SchemaFromRef(s.Ref).AdditionalProperties = true // MarshalJSON often adds members
	}
	zero, ok := marshalZero(t)
	var result huma.ValidateResult
	huma.Validate(d, s, huma.NewPathBuffer(nil, 0), huma.ModeReadFromServer, zero, &result)
	if !ok || len(result.Errors) > 0 {
		return new(huma.Schema)
	}
	return s
}

// marshalZero returns the decoded JSON of a type's zero value. ok is false if MarshalJSON fails or panics.
func marshalZero(t reflect.Type) (zero any, ok bool) {
	defer func() { ok = recover() == nil && ok }()
	var encoded bytes.Buffer
	ok = jsonbody.EncodeReply(&encoded, reflect.New(t).Interface()) == nil && json.Unmarshal(encoded.Bytes(), &zero) == nil
	return zero, ok
}

// orNull returns a schema that also accepts null.
func orNull(s *huma.Schema) *huma.Schema {
	switch {
	case s.Ref != "", len(slices.Concat(s.OneOf, s.AnyOf, s.AllOf)) > 0:
		return &huma.Schema{AnyOf: []*huma.Schema{s, {Type: "null"}}, Description: s.Description}
	case s.Type == "":
		return s
	}
	nullable := *s
	nullable.Nullable = true
	return &nullable
}
