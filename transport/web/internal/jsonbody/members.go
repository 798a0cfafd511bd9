package jsonbody

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// Member is a field that encoding/json reads and writes as a member of a struct's object.
type Member struct {
	// Name is the member's name in JSON.
	Name string
	// Field is the struct field. Its Index leads from the outer struct through the embedded ones.
	Field reflect.StructField
	// Owner is the struct that declares the field.
	Owner reflect.Type
	// IsBehindPointer is true if the field belongs to an embedded pointer. The member is absent while that pointer is nil.
	IsBehindPointer bool
}

// IsOptional reports whether the member can be absent.
func (m Member) IsOptional() bool { return m.IsBehindPointer || m.omitsZero() }

func (m Member) omitsZero() bool {
	return HasOption(m.Field, "omitempty") || HasOption(m.Field, "omitzero")
}

// MayBeNull reports whether the member can be null in a reply. The tag nullable decides that, and otherwise the field's type.
func (m Member) MayBeNull() bool {
	if declared := m.Field.Tag.Get("nullable"); declared != "" {
		return declared == "true"
	}
	t := m.Field.Type
	if t.Kind() == reflect.Pointer && m.omitsZero() {
		t = t.Elem()
	}
	return t.Kind() == reflect.Pointer
}

// Members returns the members of a struct by the rules of encoding/json. The fields of an embedded struct count as the struct's own,
// and of several fields with one name the least deep one wins.
func Members(t reflect.Type) []Member {
	candidates := appendCandidates(nil, Member{Field: reflect.StructField{Type: t}}, nil)
	slices.SortStableFunc(candidates, func(a, b Member) int { return cmp.Compare(len(a.Field.Index), len(b.Field.Index)) })
	var members []Member
	for i, m := range candidates {
		isHidden := false
		for j, other := range candidates {
			isHidden = isHidden || (i != j && other.hides(m))
		}
		if !isHidden {
			members = append(members, m)
		}
	}
	return members
}

// hides reports whether m keeps another field out of the object. Two fields of equal rank hide each other.
func (m Member) hides(other Member) bool {
	switch depth, otherDepth := len(m.Field.Index), len(other.Field.Index); {
	case m.Name != other.Name:
		return false
	case depth != otherDepth:
		return depth < otherDepth
	default:
		return taggedName(m.Field) != "" || taggedName(other.Field) == ""
	}
}

// appendCandidates appends the fields of an embedded struct that may become members. outer lists the structs that embed it.
func appendCandidates(candidates []Member, embedded Member, outer []reflect.Type) []Member {
	owner := Deref(embedded.Field.Type)
	if slices.Contains(outer, owner) {
		return candidates
	}
	for f := range owner.Fields() {
		f.Index = slices.Concat(embedded.Field.Index, f.Index)
		m := Member{Name: cmp.Or(taggedName(f), f.Name), Field: f, Owner: owner, IsBehindPointer: embedded.IsBehindPointer}
		switch {
		case !isEncoded(f):
		case embedsStruct(f) && taggedName(f) == "":
			m.IsBehindPointer = m.IsBehindPointer || f.Type.Kind() == reflect.Pointer
			candidates = appendCandidates(candidates, m, append(outer, owner))
		default:
			candidates = append(candidates, m)
		}
	}
	return candidates
}

// isEncoded reports whether encoding/json looks at a field.
func isEncoded(f reflect.StructField) bool {
	return f.Tag.Get("json") != "-" && (f.IsExported() || embedsStruct(f))
}

func embedsStruct(f reflect.StructField) bool {
	return f.Anonymous && Deref(f.Type).Kind() == reflect.Struct
}

func taggedName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name
}

// HasOption reports whether a field's json tag has an option, such as omitempty.
func HasOption(f reflect.StructField, option string) bool {
	_, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	return slices.Contains(strings.Split(options, ","), option)
}

// EncodesItself reports whether a type has the method MarshalJSON or MarshalText.
func EncodesItself(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

// IsBytes reports whether encoding/json writes a type as base64.
func IsBytes(t reflect.Type) bool {
	return t.Kind() == reflect.Slice && t.Elem().Kind() == reflect.Uint8 && !EncodesItself(reflect.PointerTo(t.Elem()))
}

// Deref returns the type that t points to, through any number of pointers.
func Deref(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}
