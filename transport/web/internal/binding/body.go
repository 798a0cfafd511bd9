package binding

import (
	"maps"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/web/internal/jsonbody"
)

// Body describes the JSON body of a route whose request also has fields from elsewhere.
type Body struct {
	// Schema is nil if the body has the schema of the whole request.
	Schema *huma.Schema
	// HasMembers is false if no field is left for the body. IsRequired is false if a client may send no body.
	HasMembers, IsRequired bool
}

// bodyEditor derives the schema of a body from that of a request struct, by taking out the members that come from elsewhere.
type bodyEditor struct {
	members  []jsonbody.Member
	schema   huma.Schema
	schemas  huma.Registry
	isEdited bool
	// released lists the members that the body no longer fills.
	released []string
}

func newBodyEditor(request reflect.Type, schemas huma.Registry) *bodyEditor {
	e := &bodyEditor{members: jsonbody.Members(request), schema: *huma.SchemaFromType(schemas, request), schemas: schemas}
	// A type that describes itself may return the same schema each time.
	e.schema.Properties = maps.Clone(e.schema.Properties)
	e.schema.Required = slices.Clone(e.schema.Required)
	return e
}

// membersIn returns the member that a field is, or the members that it adds as an embedded struct.
func (e *bodyEditor) membersIn(f reflect.StructField) []jsonbody.Member {
	return slices.DeleteFunc(slices.Clone(e.members), func(m jsonbody.Member) bool { return !isWithin(m.Field, f) })
}

// isWithin reports whether f is the field outer, or is promoted from it.
func isWithin(f, outer reflect.StructField) bool {
	return len(f.Index) >= len(outer.Index) && slices.Equal(f.Index[:len(outer.Index)], outer.Index)
}

// memberOf returns a field's name in JSON, or "" if it has none.
func (e *bodyEditor) memberOf(f reflect.StructField) string {
	if members := e.membersIn(f); len(members) == 1 {
		return members[0].Name
	}
	return ""
}

func (e *bodyEditor) isRequired(member string) bool {
	return slices.Contains(e.schema.Required, member)
}

func (e *bodyEditor) isReleased(member string) bool { return slices.Contains(e.released, member) }

// lacks reports whether validation would refuse a member as unknown.
func (e *bodyEditor) lacks(member string) bool {
	return e.schema.Properties[member] == nil && e.schema.AdditionalProperties == false
}

// release makes a member optional. Unless it is kept, it also leaves the OpenAPI document, and validation accepts any value for it.
func (e *bodyEditor) release(member string, isKept bool) {
	if e.schema.Properties[member] == nil {
		return
	}
	e.isEdited = true
	e.schema.Required = slices.DeleteFunc(e.schema.Required, func(name string) bool { return name == member })
	if !isKept {
		e.released = append(e.released, member)
		e.schema.Properties[member] = huma.SchemaFromField(e.schemas, reflect.StructField{Type: reflect.TypeFor[any](), Tag: `hidden:"true"`}, "")
	}
}

func (e *bodyEditor) result() Body {
	isClosed := e.schema.AdditionalProperties == false
	body := Body{
		HasMembers: !isClosed || len(e.schema.Properties) > len(e.released),
		IsRequired: !isClosed || len(e.schema.Required) > 0,
	}
	if e.isEdited {
		body.Schema = &e.schema
	}
	return body
}
