package binding

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/contract"
	"holon/transport/runtime/calls/requestkey"
	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/http/decode"
	"holon/transport/runtime/http/jsonbody"
	"holon/transport/runtime/http/openapi"
)

// Input knows where the fields of a route's input come from.
type Input struct {
	route Route
	// isRequest is true if the input's only field is a method's request.
	isRequest bool
	params    []*param
	// key is the field for the idempotency key in a method's request, or nil.
	key *fields.Field

	// body, rawBody and form are nil unless the input has such a field.
	body    *body
	rawBody *reflect.StructField
	form    *form

	resolvers resolvers
}

// builder collects the parts of an Input, and the reasons why it cannot work.
type builder struct {
	*Input
	schemas  *openapi.RequestSchemas
	compiler *decode.Compiler
	errs     []error
}

// NewInput examines the input struct of a route. If isRequest is true, its only field is a method's request.
func NewInput(route Route, t reflect.Type, isRequest bool, schemas *openapi.RequestSchemas) (*Input, error) {
	b := &builder{Input: &Input{route: route, isRequest: isRequest, resolvers: findResolvers(t)}, schemas: schemas,
		compiler: &decode.Compiler{Schemas: schemas, IsLenient: route.IsLenient}}
	if isRequest {
		b.addRequest(t)
	} else {
		b.addStruct(t)
	}
	b.checkPath()
	return b.Input, errors.Join(b.errs...)
}

// refuse records why a field cannot work.
func (b *builder) refuse(owner reflect.Type, f reflect.StructField, reason string) {
	b.errs = append(b.errs, fmt.Errorf("field %s of %s: %s", f.Name, owner, reason))
}

// catch returns the error of a step that describes a type. That fails with a panic, as it does in huma.
func catch(step func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%v", cause)
		}
	}()
	return step()
}

// addRequest adds the parameters of a method's request, and leaves its other fields to the body.
func (b *builder) addRequest(input reflect.Type) {
	request := jsonbody.Deref(input.Field(0).Type)
	if request.Kind() == reflect.Struct {
		b.params = b.paramsOf(request, false)
		if key, ok := keyField(request); ok {
			b.key = &key
		}
	}
	if len(b.errs) == 0 {
		err := catch(func() error { return b.addRequestBody(input) })
		b.errs = append(b.errs, err)
	}
}

// addStruct adds the fields of an input in huma's style.
func (b *builder) addStruct(input reflect.Type) {
	b.params = b.paramsOf(input, false)
	b.checkBesideBody(input)
	bodyField, hasBody := input.FieldByName("Body")
	rawField, hasRaw := input.FieldByName("RawBody")
	switch {
	case !hasRaw:
	case isForm(rawField.Type) && hasBody:
		b.refuse(input, bodyField, "nothing fills the field, because RawBody is a form: remove one of them")
	case isForm(rawField.Type):
		b.addForm(rawField)
	case jsonbody.IsBytes(rawField.Type):
		b.rawBody = &rawField
	default:
		b.refuse(input, rawField, "use []byte, multipart.Form or huma.MultipartFormFiles")
	}
	if hasBody {
		if err := catch(func() error { return b.addBodyField(input, bodyField) }); err != nil {
			b.errs = append(b.errs, fmt.Errorf("the Body: %w", err))
		}
	}
}

// keyField returns the field of a request that holds its idempotency key, if a route can set it.
func keyField(t reflect.Type) (fields.Field, bool) {
	t = jsonbody.Deref(t)
	key := requestkey.Find(t)
	if key == nil || !key.IsOwn || key.Field.Type != reflect.TypeFor[contract.Once]() {
		return fields.Field{}, false
	}
	isUnexported := func(pointer reflect.StructField) bool { return !pointer.IsExported() }
	return key.Field, !slices.ContainsFunc(pointersBefore(t, key.Field.StructField), isUnexported)
}

// pointersBefore returns the embedded pointers of t from which a field is promoted.
func pointersBefore(t reflect.Type, f reflect.StructField) (pointers []reflect.StructField) {
	for depth := 1; depth < len(f.Index); depth++ {
		if embedded := t.FieldByIndex(f.Index[:depth]); embedded.Type.Kind() == reflect.Pointer {
			pointers = append(pointers, embedded)
		}
	}
	return pointers
}

// HasKey reports whether the input gets the idempotency key.
func (in *Input) HasKey() bool { return in.key != nil }

// HasBody reports whether a field of the input comes from the body.
func (in *Input) HasBody() bool {
	return in.rawBody != nil || in.form != nil || (in.body != nil && in.body.hasMembers)
}

// ParsesBody reports whether a body must be JSON or a form.
func (in *Input) ParsesBody() bool { return in.body != nil || in.form != nil }

// IsForm reports whether the body is a form.
func (in *Input) IsForm() bool { return in.form != nil }

// ParamNames returns the names of the input's parameters in a location, such as header.
func (in *Input) ParamNames(location string) (names []string) {
	for _, p := range in.params {
		if p.in == location {
			names = append(names, p.name)
		}
	}
	return names
}

// Params describes the input's parameters for the OpenAPI document.
func (in *Input) Params() (described []*huma.Param) {
	for _, p := range in.params {
		if p.field.Tag.Get("hidden") != "true" {
			described = append(described, p.describe())
		}
	}
	return described
}

// RequestBody describes the input's body for the OpenAPI document. It returns nil if there is none.
func (in *Input) RequestBody() *huma.RequestBody {
	switch {
	case !in.HasBody():
		return nil
	case in.form != nil:
		return in.form.describe()
	}
	described := &huma.RequestBody{Required: in.needsBody(), Content: make(map[string]*huma.MediaType)}
	if in.body != nil {
		described.Content[in.body.mediaType] = &huma.MediaType{Schema: in.body.schema}
	}
	if in.rawBody != nil && (in.body == nil || in.rawBody.Tag.Get("contentType") != "") {
		described.Content[mediaTypeOf(*in.rawBody, binaryType)] = &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}}
	}
	return described
}

// needsBody reports whether an empty body is refused.
func (in *Input) needsBody() bool {
	if in.rawBody != nil {
		return in.rawBody.Tag.Get("required") != "false"
	}
	return in.body != nil && in.body.isRequired
}
