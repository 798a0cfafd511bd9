package binding

import (
	"maps"
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/status"
	"holon/transport/web/internal/jsonbody"
)

// BodyFields adds the JSON body to a method's request whose parameters huma fills, as on a route with web.FromParams. Such a route
// once ignored its body. So the body and all its members are optional, only a JSON object counts as a body, and only a field with a json
// tag takes a member.
type BodyFields struct {
	Body    Body
	members []jsonbody.Member
}

// NewBodyFields returns nil if no field of the request is left for the body.
func NewBodyFields(request reflect.Type, route Route, schemas huma.Registry) *BodyFields {
	_, hasBody := request.FieldByName("Body")
	_, hasRawBody := request.FieldByName("RawBody")
	fillsItself := hasBody || hasRawBody || HasResolver(request)
	isWrite := slices.Contains([]string{http.MethodPost, http.MethodPut, http.MethodPatch}, route.Method)
	if fillsItself || !isWrite {
		return nil
	}
	members := membersForBody(request)
	if len(members) == 0 {
		return nil
	}
	schema := &huma.Schema{Type: huma.TypeObject, AdditionalProperties: false, Properties: make(map[string]*huma.Schema)}
	for _, m := range members {
		schema.Properties[m.Name] = huma.SchemaFromField(schemas, m.Field, m.Owner.Name()+m.Field.Name+"Struct")
	}
	maps.DeleteFunc(schema.Properties, func(_ string, s *huma.Schema) bool { return s == nil }) // JSON has no channels or functions
	return &BodyFields{Body: Body{Schema: schema, HasMembers: true}, members: members}
}

// membersForBody returns the members of a request that neither a parameter nor the idempotency key fills.
func membersForBody(request reflect.Type) (members []jsonbody.Member) {
	key, hasKey := KeyField(request)
	for _, m := range jsonbody.Members(request) {
		isKey := hasKey && isWithin(m.Field, key.StructField)
		isDeclared := isJSONMember(m.Field) && !isParam(m.Field)
		// An embedded struct may hold parameters, and huma would not call the Resolve of a member.
		isPlain := !m.Field.Anonymous && !m.IsBehindPointer && !HasResolver(m.Field.Type)
		if isDeclared && isPlain && !isKey {
			members = append(members, m)
		}
	}
	return members
}

// has reports whether a field of a struct takes a member of the body. b may be nil.
func (b *BodyFields) has(owner reflect.Type, f reflect.StructField) bool {
	return b != nil && slices.ContainsFunc(b.members, func(m jsonbody.Member) bool { return m.Owner == owner && m.Field.Name == f.Name })
}

// Fill sets the members of a JSON body in a request struct, and leaves its other fields alone.
func (b *BodyFields) Fill(request reflect.Value, body []byte, api *RouteAPI) error {
	decoded := reflect.New(request.Type())
	if err := api.Unmarshal(jsonbody.MediaType, body, decoded.Interface()); err != nil {
		return status.New(status.Invalid, "", "validation failed").WithField("body", err.Error())
	}
	for _, m := range b.members {
		request.FieldByIndex(m.Field.Index).Set(decoded.Elem().FieldByIndex(m.Field.Index))
	}
	return nil
}
