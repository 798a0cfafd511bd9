package jsonbody

import (
	"reflect"
	"slices"
	"strings"

	"holon/transport/runtime/encoding/fields"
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
	t, isOptional := OptionalValue(m.Field.Type)
	if t.Kind() == reflect.Pointer && m.omitsZero() && !isOptional {
		t = t.Elem()
	}
	return t.Kind() == reflect.Pointer
}

// Members returns the members of a struct, with those of the struct itself before those of its embedded structs.
func Members(t reflect.Type) (members []Member) {
	for f := range fields.JSON.Encoded(t) {
		members = append(members, Member{Name: f.EncodedName, Field: f.StructField, Owner: f.Owner, IsBehindPointer: f.IsBehindPointer})
	}
	slices.SortStableFunc(members, func(a, b Member) int { return len(a.Field.Index) - len(b.Field.Index) })
	return members
}

// HasOption reports whether a field's json tag has an option, such as omitempty.
func HasOption(f reflect.StructField, option string) bool {
	_, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	return slices.Contains(strings.Split(options, ","), option)
}
