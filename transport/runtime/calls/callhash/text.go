package callhash

import (
	"slices"
	"strings"

	"holon/transport/runtime/calls/requestkey"
)

// format makes the text of a request without its contract.Once. Hashes of the text are stored, so it must not change. It omits empty
// fields, and sorts fields and map entries.
//
// In the zero format, an embedded struct appears as a field with the name of its type.
type format struct {
	// isFlat gives the text that the request would have without embedded structs. Different requests of one type still differ in it.
	isFlat bool
	// omitted lists fields to leave out, by their paths in shape.Fields.
	omitted []string
}

// text returns the text of the value at a path.
func (f format) text(v *value, path string) string {
	if len(v.members) == 0 {
		return v.text
	}
	parts := f.appendMembers(make([]string, 0, len(v.members)), v, path)
	if len(parts) == 0 {
		return v.text
	}
	slices.Sort(parts)
	return "{" + strings.Join(parts, ",") + "}"
}

func (f format) appendMembers(parts []string, v *value, parent string) []string {
	for i := range v.members {
		m := &v.members[i]
		path := f.pathOf(m, parent)
		switch {
		case m.field == nil:
			parts = append(parts, m.label+":"+f.text(&m.value, path))
		case f.omits(m, parent):
		case f.isFlat && m.field.IsGroup():
			parts = f.appendGroup(parts, m, path)
		case m.field.IsExported():
			if text := f.text(&m.value, path); text != "" {
				parts = append(parts, f.nameOf(m)+":"+text)
			}
		}
	}
	return parts
}

// appendGroup appends the fields of an embedded struct. If they are all empty, a pointer must still differ from nil, which may mean
// "change nothing". A pointer that holds the key is never nil here.
func (f format) appendGroup(parts []string, group *member, path string) []string {
	extended := f.appendMembers(parts, &group.value, path)
	isPointerToEmpty := len(extended) == len(parts) && group.text == pointerToEmpty
	if isPointerToEmpty && requestkey.Find(group.field.Type) == nil {
		return append(parts, group.field.Path+":"+pointerToEmpty)
	}
	return extended
}

// nameOf tells apart the fields of a flat text that have the same name.
func (f format) nameOf(m *member) string {
	if f.isFlat && m.field.IsHidden() {
		return m.field.Path
	}
	return m.label
}

// pathOf returns the path of a member in shape.Fields. It saves that work if the format needs no paths.
func (f format) pathOf(m *member, parent string) string {
	switch {
	case len(f.omitted) == 0:
		return ""
	case m.field == nil:
		return parent + "[]"
	case m.field.IsEmbedded():
		return parent
	default:
		return parent + "." + strings.ToLower(m.label)
	}
}

// omits reports whether a field is left out. An embedded struct is left out together with the last of its fields.
func (f format) omits(m *member, parent string) bool {
	if len(f.omitted) == 0 {
		return false
	}
	if !m.field.IsGroup() || isKey(m.field) {
		return slices.Contains(f.omitted, f.pathOf(m, parent))
	}
	for i := range m.members {
		if !f.omits(&m.members[i], parent) {
			return false
		}
	}
	return true
}
