package callhash

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/fields"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/plain"
)

// value is a copy of a request or of a part of it. A method may change the original before it stores its reply.
type value struct {
	// text stands for the value if no member has a text. It is empty for a zero value.
	text    string
	members []member
}

// member is a field of a struct, an element of a list or an entry of a map.
type member struct {
	value
	// label is the name, the index or the text of the key.
	label string
	// field is nil unless the member belongs to a struct.
	field *fields.Field
}

// pointerToEmpty is the text of a pointer to a value that has no text.
const pointerToEmpty = "zero"

var onceType = reflect.TypeFor[contract.Once]()

func valueOf(v reflect.Value) value {
	if !v.IsValid() || v.IsZero() || v.Type() == onceType {
		return value{}
	}
	switch t := v.Type(); {
	case t == reflect.TypeFor[time.Time]():
		return value{text: v.Interface().(time.Time).UTC().Format(time.RFC3339Nano)}
	case t.Kind() == reflect.String:
		return value{text: strconv.Quote(v.String())}
	case v.CanInt(): // not through fmt, which would call a String method
		return value{text: strconv.FormatInt(v.Int(), 10)}
	case t.Implements(reflect.TypeFor[proto.Message]()), plain.EncodesAsText(reflect.Indirect(v).Type()):
		encoded, _ := payload.Marshal(v.Interface()) // the call itself fails if the value cannot be encoded
		return value{text: string(encoded)}
	case t.Kind() == reflect.Pointer:
		pointee := valueOf(v.Elem())
		pointee.text = cmp.Or(pointee.text, pointerToEmpty)
		return pointee
	case t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return value{text: fmt.Sprintf("%x", v.Bytes())}
	case t.Kind() == reflect.Slice, t.Kind() == reflect.Array:
		return value{members: elementsOf(v)}
	case t.Kind() == reflect.Map:
		return value{members: entriesOf(v)}
	case t.Kind() == reflect.Struct:
		return value{members: fieldsOf(v, fields.CBOR.Declared(t))}
	default:
		return value{text: fmt.Sprintf("%#v", v)}
	}
}

func elementsOf(list reflect.Value) []member {
	members := make([]member, list.Len())
	for i := range members {
		members[i] = member{value: valueOf(list.Index(i)), label: strconv.Itoa(i)}
	}
	return members
}

func entriesOf(m reflect.Value) []member {
	members := make([]member, 0, m.Len())
	for key, entry := range m.Seq2() {
		members = append(members, member{value: valueOf(entry), label: format{}.text(new(valueOf(key)), "")})
	}
	return members
}

// fieldsOf also copies the fields that another field hides, because a method in the same process can read them.
func fieldsOf(outer reflect.Value, list []fields.Field) []member {
	members := make([]member, 0, len(list))
	for i := range list {
		f := &list[i]
		m := member{label: f.DeclaredName(), field: f}
		v, isPresent := f.ValueIn(outer)
		switch {
		case !isPresent, isKey(f):
		case f.IsGroup():
			m.members = fieldsOf(outer, f.Promoted)
			if v.Kind() == reflect.Pointer && !v.IsNil() {
				m.text = pointerToEmpty
			}
		case f.IsExported():
			m.value = valueOf(v)
		default:
			continue
		}
		members = append(members, m)
	}
	return members
}

// isKey reports whether a field is a contract.Once, or a part of one.
func isKey(f *fields.Field) bool { return f.Type == onceType || f.Owner == onceType }

// hasEmbeddedStructs reports whether the flat text of v may differ from its ordinary text.
func (v *value) hasEmbeddedStructs() bool {
	return slices.ContainsFunc(v.members, func(m member) bool {
		isGroup := m.field != nil && m.field.IsGroup()
		return isGroup || m.hasEmbeddedStructs()
	})
}
