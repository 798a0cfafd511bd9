package openapi

import (
	"bytes"
	"encoding/json"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/http/jsonbody"
)

// replyPrefix is the prefix of a reference to the schema of a reply, until the document is rendered.
const replyPrefix = "#/components/replies/"

// ReplySchemas is the huma.Registry that describes types as jsonbody.EncodeReply writes them.
type ReplySchemas struct{ registry }

// Field returns the schema of a field, such as the Body of a route's output. hint names an anonymous struct.
func (d *ReplySchemas) Field(f reflect.StructField, hint string) *huma.Schema {
	s := &huma.Schema{Type: huma.TypeString, Description: f.Tag.Get("doc")}
	value := f
	value.Type, _ = jsonbody.OptionalValue(f.Type)
	if !jsonbody.IsQuoted(value) {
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
	s = applyTags(d, d.Schema(f.Type, true, hint), inJSON(f))
	if s.Type == "" && s.Ref == "" {
		s.Enum = nil // without a type, enum:"1,2" may mean numbers or strings
	}
	return s
}

// Schema returns the schema of a type's values other than nil pointers.
func (d *ReplySchemas) Schema(t reflect.Type, allowRef bool, hint string) *huma.Schema {
	value, _ := jsonbody.OptionalValue(d.unalias(t))
	return d.follow(d.describe(value, hint), allowRef)
}

func (d *ReplySchemas) describe(declared reflect.Type, hint string) *huma.Schema {
	t := jsonbody.Deref(declared)
	pointer := reflect.PointerTo(t)
	switch {
	case isTransformedStruct(t):
		return d.structRef(d, t, hint)
	case describesItself(t), t == reflect.TypeFor[time.Time](), t.Kind() == reflect.Interface:
		return huma.SchemaFromType(d, t)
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

// byKind describes a type as encoding/json writes it without the help of its methods.
func (d *ReplySchemas) byKind(t reflect.Type, hint string) *huma.Schema {
	switch t.Kind() {
	case reflect.Struct:
		return d.structRef(d, t, hint)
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
	s := huma.SchemaFromType(d, t)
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

func (d *ReplySchemas) addMembers(s *huma.Schema, t reflect.Type) {
	if s.AdditionalProperties == false {
		s.AdditionalProperties = nil // a reply may gain members
	}
	for _, m := range jsonbody.Members(t) {
		f := m.Field
		if f.Tag.Get("hidden") == "true" {
			s.AdditionalProperties = true // the member is sent all the same
			continue
		}
		s.Properties[m.Name] = d.Field(f, hintFor(m))
		if !m.IsOptional() && f.Tag.Get("required") != "false" {
			s.Required = append(s.Required, m.Name)
		}
	}
}

// marshaler describes a type with MarshalJSON, which may write anything. The type has the schema of its text or of its kind only if its
// zero value fits that schema. Its author can declare another one with huma's method Schema.
func (d *ReplySchemas) marshaler(t reflect.Type, hint string) *huma.Schema {
	var s *huma.Schema
	if jsonbody.ReadsText(t) {
		s = huma.SchemaFromType(d, t)
	} else {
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
