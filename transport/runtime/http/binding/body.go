package binding

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/http/decode"
	"holon/transport/runtime/http/jsonbody"
)

// body is the JSON body of a route.
type body struct {
	// index leads to the field Body of an input in huma's style.
	index     []int
	mediaType string
	schema    *huma.Schema
	decoder   *decode.JSON
	// hasMembers is false if no field is left for the body. isRequired is false if a client may send no body.
	hasMembers, isRequired bool
}

// mediaTypeOf returns a field's tag contentType, or else the usual type.
func mediaTypeOf(f reflect.StructField, usual string) string {
	return cmp.Or(f.Tag.Get("contentType"), usual)
}

// schemaHint names the schema of an input's Body, if its type has no name.
func (b *builder) schemaHint(input reflect.Type, f reflect.StructField) string {
	if input.Name() == "" {
		return cmp.Or(f.Tag.Get("nameHint"), b.route.ID+"Request")
	}
	return cmp.Or(f.Tag.Get("nameHint"), input.Name()+"Body")
}

// addBodyField adds the field Body of an input in huma's style.
func (b *builder) addBodyField(input reflect.Type, f reflect.StructField) (err error) {
	mayBeNil := f.Type.Kind() == reflect.Pointer || f.Type.Kind() == reflect.Interface
	b.body = &body{index: f.Index, mediaType: mediaTypeOf(f, jsonbody.MediaType), hasMembers: true}
	b.body.isRequired = !mayBeNil || f.Tag.Get("required") == "true"
	if !jsonbody.IsMediaType(b.body.mediaType) {
		return fmt.Errorf("it is read as JSON, not as %s: use RawBody []byte", b.body.mediaType)
	}
	b.body.schema = b.schemas.Field(f, b.schemaHint(input, f))
	b.body.decoder, err = b.compiler.JSON(f.Type, b.body.schema)
	return err
}

// addRequestBody adds the body of a method's request, which has the fields that no parameter fills.
func (b *builder) addRequestBody(input reflect.Type) (err error) {
	f := input.Field(0)
	request := jsonbody.Deref(f.Type)
	hint := b.schemaHint(input, f)
	b.body = &body{mediaType: jsonbody.MediaType, schema: b.schemas.Schema(request, true, hint), hasMembers: true, isRequired: true}
	switch {
	case request.Kind() == reflect.Struct:
		b.releaseMembers(request, b.schemas.Schema(request, false, hint))
	case !b.route.canHaveBody():
		return fmt.Errorf("the request is a %s, but a %s has no body: use a struct with tagged fields", request, b.route.Method)
	}
	b.body.decoder, err = b.compiler.JSON(request, b.body.schema)
	return err
}

// releaseMembers takes the members that come from elsewhere out of the body's schema. A body may still have them, because a Go client
// sends its whole request.
func (b *builder) releaseMembers(request reflect.Type, whole *huma.Schema) {
	rest := *whole
	rest.Properties = maps.Clone(whole.Properties)
	released := 0
	for _, m := range jsonbody.Members(request) {
		isFilled := b.fillsElsewhere(m)
		switch {
		case isFilled && rest.Properties[m.Name] != nil:
			rest.Properties[m.Name] = b.hiddenMember(m, rest.Properties[m.Name])
			rest.Required = slices.DeleteFunc(slices.Clone(rest.Required), func(name string) bool { return name == m.Name })
			released++
		case !isFilled && !b.route.canHaveBody():
			b.refuse(m.Owner, m.Field, "nothing fills the field, because a "+b.route.Method+" has no body: give it the tag path, query or header")
		}
	}
	isClosed := rest.AdditionalProperties == false
	b.body.hasMembers = b.route.canHaveBody() && (!isClosed || len(rest.Properties) > released)
	b.body.isRequired = b.body.hasMembers && (!isClosed || len(rest.Required) > 0)
	if released > 0 {
		b.body.schema = &rest
	}
}

// fillsElsewhere reports whether a parameter or the idempotency key fills a member's field. It tells the parameter about the member.
func (b *builder) fillsElsewhere(m jsonbody.Member) bool {
	for _, p := range b.params {
		if slices.Equal(p.field.Index, m.Field.Index) {
			p.member = m.Name
			return true
		}
	}
	return b.isKey(m.Field)
}

// isKey reports whether a field is the idempotency key, or a part of it.
func (b *builder) isKey(f reflect.StructField) bool {
	return b.key != nil && len(f.Index) >= len(b.key.Index) && slices.Equal(f.Index[:len(b.key.Index)], b.key.Index)
}

// hiddenMember returns a member's schema without its rules, and hidden from the OpenAPI document.
func (b *builder) hiddenMember(m jsonbody.Member, declared *huma.Schema) *huma.Schema {
	hidden := huma.SchemaFromField(b.schemas, reflect.StructField{Type: reflect.TypeFor[any](), Tag: `hidden:"true"`}, "")
	if jsonbody.IsScalar(jsonbody.Deref(m.Field.Type)) {
		hidden.Type = declared.Type // for 1.0 as an integer, and for the json option string
	}
	return hidden
}

// read decodes the body into v. An empty body stands for an empty object, whose members get their defaults.
func (b *body) read(sent *sent, v reflect.Value, faults *decode.Faults) error {
	json := sent.content.Body
	switch contentType := sent.request.Header.Get("Content-Type"); {
	case len(json) == 0 && !b.hasMembers:
		return nil
	case len(json) == 0:
		json = []byte("{}")
	case contentType != "" && !jsonbody.IsMediaType(contentType):
		return &Refusal{Status: http.StatusUnsupportedMediaType, Detail: "this route does not accept the request's content type"}
	}
	err := b.decoder.Decode(json, v, faults)
	if syntax, ok := errors.AsType[*decode.SyntaxError](err); ok {
		fault := &huma.ErrorDetail{Location: "body", Message: syntax.Error()}
		return &Refusal{Status: http.StatusBadRequest, Detail: "the request body could not be read", Errors: []error{fault}}
	}
	return err
}
