package binding

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/validation"

	"holon/transport/contract"
	"holon/transport/internal/fields"
	"holon/transport/internal/requestkey"
	"holon/transport/status"
	"holon/transport/web/internal/jsonbody"
)

// Request binds the type of a method's request to a route. Huma decodes the JSON body into the request, and [Request.Fill] then sets
// the fields that are tagged as parameters.
type Request struct {
	// Body describes what remains for the JSON body.
	Body Body
	// Fields are the fields of the request that are tagged as parameters.
	Fields []reflect.StructField
	// Faults lists the fields that nothing fills.
	Faults []Fault

	params  []requestParam
	schemas huma.Registry
}

// requestParam is a parameter of a Request.
type requestParam struct {
	*paramField
	// member is the field's name in JSON, or "" if it has none.
	member string
	// mayBeInBody is true if a value in the body counts before the parameter. isRequiredInBody is true if one of the two must be sent.
	mayBeInBody, isRequiredInBody bool
}

// Fault is a field that cannot work as it is declared, with the remedy.
type Fault struct {
	Field reflect.StructField
	Hint  string
}

// NewRequest binds a request's type to a route.
//
// keepsMembers is for routes that were written when all fields came from the body. A field then stays a member of the body, unless
// the path or the Idempotency-Key fills it.
func NewRequest(t reflect.Type, route Route, schemas huma.Registry, keepsMembers bool) *Request {
	b := &Request{schemas: schemas}
	t = jsonbody.Deref(t)
	if t.Kind() != reflect.Struct {
		b.Body = Body{HasMembers: true, IsRequired: true}
		if !route.canHaveBody() && !keepsMembers {
			b.addFault(reflect.StructField{Name: "of the request", Type: t}, "a "+route.Method+" has no body: use a struct with tagged fields")
		}
		return b
	}
	body := newBodyEditor(t, schemas)
	for _, f := range reflect.VisibleFields(t) {
		if isParam(f) && f.IsExported() {
			b.Fields = append(b.Fields, f)
			b.addParam(t, f, route, body, keepsMembers)
		}
	}
	if key, ok := KeyField(t); ok && route.Keyed {
		for _, m := range body.membersIn(key.StructField) {
			body.release(m.Name, keepsMembers)
		}
	}
	b.Body = body.result()
	if !keepsMembers {
		b.findUnfilledMembers(body, route)
	}
	return b
}

// addParam makes a tagged field a parameter, if it can be one.
func (b *Request) addParam(t reflect.Type, f reflect.StructField, route Route, body *bodyEditor, keepsMembers bool) {
	p := requestParam{paramField: newParamField(f, b.schemas), member: body.memberOf(f)}
	isInPath := slices.Contains(route.Placeholders(), f.Tag.Get("path"))
	var hint string
	switch {
	case HasResolver(t), HasResolver(f.Type):
		hint = "the method Resolve would run before the field is filled: check the value in the module's method instead"
	case p.paramField == nil:
		hint = "use a string, a bool, a number, a time, a type with UnmarshalText, or a pointer to or a list of one of these"
	case pointersBefore(t, f) != nil:
		hint = "embed the struct without *"
	case p.in == "path" && !isInPath:
		hint = route.missingPlaceholderHint(f)
	}
	staysInBody := keepsMembers && p.member != "" && !isInPath
	switch {
	case hint == "":
		p.mayBeInBody = staysInBody
		p.isRequiredInBody = p.mayBeInBody && body.isRequired(p.member)
		p.isRequired = isInPath || (p.isRequired && !keepsMembers)
		body.release(p.member, p.mayBeInBody)
		b.params = append(b.params, p)
	case !staysInBody:
		b.addFault(f, hint)
	}
}

// findUnfilledMembers adds a fault for each field that is left to a body which cannot have it.
func (b *Request) findUnfilledMembers(body *bodyEditor, route Route) {
	for _, m := range body.members {
		switch {
		case isParam(m.Field), body.isReleased(m.Name):
		case !route.canHaveBody():
			b.addFault(m.Field, route.missingBodyHint())
		case body.lacks(m.Name):
			b.addFault(m.Field, "nothing fills the field: embed only structs of exported types, and give each field its own name")
		}
	}
}

func (b *Request) addFault(f reflect.StructField, hint string) {
	b.Faults = append(b.Faults, Fault{Field: f, Hint: hint})
}

// HasResolver reports whether huma calls a type's method Resolve after it has decoded a value. The method may set any field.
func HasResolver(t reflect.Type) bool {
	pointer := reflect.PointerTo(jsonbody.Deref(t))
	return pointer.Implements(reflect.TypeFor[huma.Resolver]()) || pointer.Implements(reflect.TypeFor[huma.ResolverWithPath]())
}

// KeyField returns the field of a request that holds its idempotency key, if a route can set it.
func KeyField(t reflect.Type) (fields.Field, bool) {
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

// HasParams reports whether Fill sets any field.
func (b *Request) HasParams() bool { return len(b.params) > 0 }

// Describe returns the request's parameters for the OpenAPI document.
func (b *Request) Describe() (params []*huma.Param) {
	for _, p := range b.params {
		if p.field.Tag.Get("hidden") != "true" {
			params = append(params, p.describe())
		}
	}
	return params
}

// Fill sets the parameters in a request struct, which has been decoded from the JSON in body. Unless isLenient is true, it refuses
// unknown query parameters.
func (b *Request) Fill(request reflect.Value, r *http.Request, body []byte, isLenient bool) error {
	var invalid *status.Error
	refuse := func(location, message string) {
		if invalid == nil {
			invalid = status.New(status.Invalid, "", "validation failed")
		}
		invalid = invalid.WithField(location, message)
	}
	query := parseQuery(r)
	if unknown := b.unknownParams(query); len(unknown) > 0 && !isLenient {
		refuse("query."+slices.Min(unknown), "unknown query parameter") // only one, because a query can have thousands
	}
	sent := b.sentMembers(body)
	for _, p := range b.params {
		field := request.FieldByIndex(p.field.Index)
		if p.mayBeInBody && hasValue(field, sent[p.member]) {
			continue
		}
		value, err := p.read(r, query, b.schemas)
		if err != nil {
			refuse(p.location(), err.Error())
		} else if location, message := p.set(field, value, sent[p.member]); message != "" {
			refuse(location, message)
		}
	}
	if invalid != nil {
		return invalid
	}
	return nil
}

// parseQuery returns the parameters in the request's query, or nil if it has none.
func parseQuery(r *http.Request) url.Values {
	if r.URL.RawQuery == "" {
		return nil
	}
	return r.URL.Query()
}

// sentMembers returns the members of a body, if any parameter could conflict with them.
func (b *Request) sentMembers(body []byte) map[string]json.RawMessage {
	if len(body) == 0 || len(b.params) == 0 {
		return nil
	}
	var members map[string]json.RawMessage
	_ = json.Unmarshal(body, &members) // huma has validated the body
	return members
}

// unknownParams returns the names in a query that no field gets.
func (b *Request) unknownParams(query url.Values) (unknown []string) {
	for name := range query {
		if !slices.ContainsFunc(b.params, func(p requestParam) bool { return p.in == "query" && p.name == name }) {
			unknown = append(unknown, name)
		}
	}
	return unknown
}

// hasValue reports whether a member of the body has given a field a value other than zero. After null, the field may have its default.
func hasValue(field reflect.Value, member json.RawMessage) bool {
	isEmptyList := field.Kind() == reflect.Slice && field.Len() == 0
	isSent := member != nil && string(member) != "null"
	return isSent && !field.IsZero() && !isEmptyList
}

// set gives a field the value of its parameter, which is invalid if the parameter is absent. member is the field's member in the body,
// or nil. If the request is at fault, set returns where and why.
//
// A Go client sends the whole request as its body. So the body may repeat a parameter or have its zero value, but never another one.
func (p requestParam) set(field, value reflect.Value, member json.RawMessage) (location, message string) {
	switch isAbsent := !value.IsValid(); {
	case isAbsent && p.mayBeInBody:
		if p.isRequiredInBody && member == nil {
			return "body", fmt.Sprintf(validation.MsgExpectedRequiredProperty, p.member)
		}
	case isAbsent && p.isRequired:
		return p.location(), "required " + p.in + " parameter is missing"
	case hasValue(field, member) && (isAbsent || !reflect.DeepEqual(field.Interface(), value.Interface())):
		return "body." + p.member, fmt.Sprintf("differs from the %s parameter %s: leave it out of the body", p.in, p.name)
	case !isAbsent:
		field.Set(value)
	case p.schema.Default != nil:
		setCopy(field, reflect.ValueOf(p.schema.Default))
	default:
		field.SetZero()
	}
	return "", ""
}
