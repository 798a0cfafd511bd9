package decode

import (
	"cmp"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/http/jsonbody"
)

// member is a member of an object that its schema names.
type member struct {
	name string
	node *node
	// field is nil unless a struct has a field for the member.
	field      *fields.Field
	isRequired bool
	// isOptionalType is true if the field is a contract.Optional.
	isOptionalType bool
	// isNullable is true if null is a value of the member. Otherwise a member that is not required takes null for absent.
	isNullable bool

	// defaultJSON is nil if there is no default. defaultNode reads it.
	defaultJSON []byte
	defaultNode *node
}

// presence says what an object has for a member.
type presence uint8

const (
	absent presence = iota
	// ignoredNull counts as absent.
	ignoredNull
	storedNull
	given
)

func (c *Compiler) compileField(declared jsonbody.Member, s *huma.Schema, from mode) (_ *member, err error) {
	f := declared.Field
	m := &member{name: declared.Name, field: &fields.Field{StructField: f, Owner: declared.Owner}, isRequired: !s.ReadOnly}
	if len(s.AnyOf) == 2 && s.AnyOf[1].Type == huma.TypeNull && s.Type == "" { // the only way to make a reference nullable
		m.isNullable = true
		s = s.AnyOf[0]
	}
	f.Type, m.isOptionalType = jsonbody.OptionalValue(f.Type)
	if m.node, err = c.compile(f.Type, s, from); err != nil {
		return nil, err
	}
	if layout := m.node.timeLayout(); layout != "" && layout != time.RFC3339 && layout != time.DateOnly {
		return nil, errors.New("a time in JSON is a date or a date-time: change the tag format, or use a string")
	}
	m.isNullable = m.isNullable || s.Nullable || m.node.schema.Nullable
	if s.Default == nil {
		return m, nil
	}
	if from.onlyValidates() {
		return nil, errors.New("a default cannot apply within a type that decodes itself: set it in UnmarshalJSON, and remove the tag")
	}
	m.isNullable = m.isNullable && f.Tag.Get("nullable") == "true"
	c.members = append(c.members, m)
	return m, c.compileDefault(m, f.Type, s)
}

// timeLayout returns the layout of a time or of the times in a list, or "".
func (n *node) timeLayout() string {
	if n.storage == byKind && n.items != nil {
		return n.items.layout
	}
	return n.layout
}

func (c *Compiler) compileDefault(m *member, t reflect.Type, s *huma.Schema) (err error) {
	m.defaultNode = m.node
	if m.defaultJSON, err = json.Marshal(s.Default, strictJSON); err != nil {
		return err
	}
	t = jsonbody.Deref(t)
	isOfKind := slices.Contains(jsonTypesOf(t), s.Type) || t.Kind() == reflect.String
	if isOfKind && jsonbody.IsScalar(t) && jsonbody.ReadsJSON(t) && !jsonbody.ReadsText(t) { // the tag holds the Go value
		m.defaultNode, err = c.compile(t, s, fromText)
	}
	return err
}

// checkDefault returns an error if the handler would get a default that a client could not send.
func (m *member) checkDefault() error {
	var faults Faults
	r := newReader("", &faults, 0)
	defer r.release()
	r.document(m.defaultNode, m.defaultJSON, reflect.New(m.field.Type).Elem())
	if err := cmp.Or(faults.First(), r.err); err != nil {
		return fmt.Errorf("field %s of %s: the default %s is not valid: %w", m.field.Name, m.field.Owner, m.defaultJSON, err)
	}
	return nil
}

// member reads the value of a member of n into the struct or the map v.
func (r *reader) member(n *node, m *member, v reflect.Value) presence {
	isNull := r.peek() == jsontext.KindNull
	if isNull && m.ignoresNull() {
		r.token()
		return ignoredNull
	}
	var field reflect.Value
	switch {
	case v.Kind() == reflect.Map:
		r.entry(n, m.node, []byte(m.name), v)
		return given
	case m.field != nil:
		field = r.fieldOf(m, v)
	}
	switch {
	case !isNull:
		r.value(m.node, field)
		return given
	case !m.isNullable && (m.isRequired || m.isOptionalType):
		r.value(m.node, field) // refuses null, unless the schema has no type
	case m.node.storage == byUnmarshal:
		r.token()
		r.unmarshal(m.node, []byte("null"), field)
	default:
		r.token()
	}
	return storedNull
}

// ignoresNull reports whether null counts as absent. A type that decodes itself gets the null, because it may tell the two apart.
func (m *member) ignoresNull() bool {
	switch {
	case m.isNullable, m.isOptionalType:
		return false
	case m.isRequired:
		return m.defaultJSON != nil && m.node.acceptsNull()
	}
	return m.defaultJSON != nil || m.node.storage != byUnmarshal
}

// fieldOf returns the place for a member's value in a struct.
func (r *reader) fieldOf(m *member, v reflect.Value) reflect.Value {
	for _, index := range m.field.Index {
		v = r.allocate(v).Field(index)
	}
	if !m.isOptionalType {
		return v
	}
	v.FieldByName("IsSet").SetBool(true)
	return v.FieldByName("Value")
}

// fillDefault gives an absent member of the struct v its default. An absent struct gets the defaults of its own members.
func (r *reader) fillDefault(m *member, v reflect.Value) {
	if m.field == nil || (m.defaultJSON == nil && m.field.Type.Kind() != reflect.Struct) || m.isOptionalType {
		return
	}
	field, exists := m.field.ValueIn(v)
	switch {
	case !exists:
	case m.defaultJSON != nil:
		r.charge(len(m.defaultJSON))
		r.document(m.defaultNode, m.defaultJSON, field) // each request gets its own copy
	default:
		for _, inner := range m.node.object.members {
			r.fillDefault(inner, field)
		}
	}
}
